import org.apache.bookkeeper.conf.ServerConfiguration;
import org.apache.bookkeeper.meta.MetadataBookieDriver;
import org.apache.bookkeeper.meta.MetadataDrivers;
import org.apache.bookkeeper.meta.exceptions.Code;
import org.apache.bookkeeper.meta.exceptions.MetadataException;
import org.apache.bookkeeper.stats.StatsLogger;
import org.apache.pulsar.metadata.api.MetadataStoreConfig;
import org.apache.pulsar.metadata.api.MetadataStoreException;
import org.apache.pulsar.metadata.api.extended.MetadataStoreExtended;
import org.apache.pulsar.metadata.bookkeeper.PulsarMetadataBookieDriver;

/**
 * Lets a bookie reach etcd with a client certificate. Pulsar's etcd client supports TLS through a configuration file, but
 * its bookie driver never passes one. This driver passes the bookie setting {@code metadataStoreConfigPath}.
 */
public final class EtcdBookieDriver extends PulsarMetadataBookieDriver {
    static {
        MetadataDrivers.registerBookieDriver(METADATA_STORE_SCHEME, EtcdBookieDriver.class, true);
    }

    @Override
    public MetadataBookieDriver initialize(ServerConfiguration conf, StatsLogger stats) throws MetadataException {
        if (!conf.containsKey(METADATA_STORE_INSTANCE)) {
            String url = conf.getMetadataServiceUriUnchecked().substring(METADATA_STORE_SCHEME.length() + 1);
            MetadataStoreConfig config = MetadataStoreConfig.builder()
                    .sessionTimeoutMillis(conf.getZkTimeout())
                    .configFilePath(conf.getString("metadataStoreConfigPath"))
                    .build();
            try {
                conf.setProperty(METADATA_STORE_INSTANCE, MetadataStoreExtended.create(url.replace(';', ','), config));
            } catch (MetadataStoreException error) {
                throw new MetadataException(Code.METADATA_SERVICE_ERROR, error);
            }
        }
        return super.initialize(conf, stats);
    }
}
