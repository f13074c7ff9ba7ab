//! Ledgers on the bookies of a cluster.

use std::time::Duration;

use crate::key::declare;
use crate::kind::choice::{BookieAuthentication, CertificateForm, Digest, LedgerStore};
use crate::kind::number::{Bytes, Count, Millis, OrNone, Seconds};
use crate::kind::{OrEmpty, Switch, Text};

declare! {
    /// Ledgers on the bookies of a cluster.
    pub struct BookKeeper, "Ledgers on BookKeeper";

    /// Where ledgers are: in the data directory (embedded) or on bookies (bookkeeper). Nothing: embedded for `plerion
    /// standalone`, bookkeeper for `plerion broker`, whose topics must outlive it.
    "ledgerStore" => ledger_store: Option<LedgerStore> as OrEmpty<LedgerStore> = "";

    /// The metadata of the bookies, such as zk+hierarchical://HOST:2181;HOST:2181/ledgers or
    /// metadata-store:zk:HOST:2181, to which /ledgers is appended. Empty: /ledgers in the store of metadataStoreUrl.
    "bookkeeperMetadataServiceUri" => metadata_service_uri: Option<String> as OrEmpty<Text> = "";

    /// How long a starting broker waits for the first bookie of a new cluster to register.
    "bookkeeperStartupTimeoutSeconds" => startup_timeout: Duration as Seconds[0..=86_400] = "120";

    /// The bookies' own nettyMaxFrameSizeBytes. Limits the message size announced to clients. Empty: the bookies are
    /// assumed to accept maxMessageSize plus 10 KiB, as in Pulsar's bookkeeper.conf.
    "nettyMaxFrameSizeBytes" => bookie_frame_limit: Option<u64> as OrEmpty<Bytes>[1_048_576..=2_147_483_647] = "";

    /// Bookies that the entries of a new ledger are spread over.
    "managedLedgerDefaultEnsembleSize" => ensemble_size: u32 as Count[1..=64] = "2";

    /// Bookies that each entry of a new ledger is sent to; at most the size of the ensemble.
    "managedLedgerDefaultWriteQuorum" => write_quorum: u32 as Count[1..=64] = "2";

    /// Bookies that must have an entry of a new ledger before it is acknowledged; at most the write quorum.
    "managedLedgerDefaultAckQuorum" => ack_quorum: u32 as Count[1..=64] = "2";

    /// How entries of new ledgers are protected against damage.
    "managedLedgerDigestType" => digest: Digest as Digest = "CRC32C";

    /// The password of the ledgers. It is kept in clear text with each ledger's metadata.
    "managedLedgerPassword" => password: Option<String> as OrEmpty<Text> = "";

    /// Whether bookies are talked to over TLS, and not otherwise.
    "bookkeeperTLSClientAuthentication" => tls: bool as Switch = "false";

    /// The authorities that certify bookies, in PEM. A bookie's certificate must name its host.
    "bookkeeperTLSTrustCertsFilePath" => tls_trusted: Option<String> as OrEmpty<Text> = "";

    /// The certificate to show to bookies that ask for one, in PEM.
    "bookkeeperTLSCertificateFilePath" => tls_certificate: Option<String> as OrEmpty<Text> = "";

    /// The private key of that certificate, in PEM.
    "bookkeeperTLSKeyFilePath" => tls_key: Option<String> as OrEmpty<Text> = "";

    /// The form of the trusted certificates.
    "bookkeeperTLSTrustCertTypes" => tls_trusted_form: CertificateForm as CertificateForm = "PEM";

    /// The form of certificate and key.
    "bookkeeperTLSKeyFileType" => tls_key_form: CertificateForm as CertificateForm = "PEM";

    /// How to say to bookies who the broker is. Nothing: not at all, unless by a certificate.
    "bookkeeperClientAuthenticationPlugin" => authentication: Option<BookieAuthentication> as OrEmpty<BookieAuthentication> = "";

    /// The name of the parameter for that, sasl.jaas.config.
    "bookkeeperClientAuthenticationParametersName" => authentication_parameter: Option<String> as OrEmpty<Text> = "";

    /// Its value, org.apache.zookeeper.server.auth.DigestLoginModule required username="NAME" password="PASSWORD"; with
    /// the name and password that bookies know.
    "bookkeeperClientAuthenticationParameters" => authentication_value: Option<String> as OrEmpty<Text> = "";

    /// How long to wait for a bookie's answer before another bookie takes its place.
    "bookkeeperClientTimeoutInSeconds" => timeout: Duration as Seconds[1..=86_400] = "30";

    /// How long to wait for an entry before another replica is asked for it as well; 0 asks only after a failure.
    "bookkeeperClientSpeculativeReadTimeoutInMillis" => speculative_read: Option<Duration> as OrNone<Millis> = "2000";

    /// Whether bookies that fail again and again get no new ledgers for a while.
    "bookkeeperClientHealthCheckEnabled" => health_check: bool as Switch = "true";

    /// The time over which a bookie's failures are counted.
    "bookkeeperClientHealthCheckIntervalSeconds" => health_check_interval: Duration as Seconds[1..=86_400] = "60";

    /// Failures of a bookie within that time from which on it is avoided.
    "bookkeeperClientHealthCheckErrorThresholdPerInterval" => health_check_failures: u32 as Count[1..=1_000_000] = "5";

    /// How long such a bookie is avoided.
    "bookkeeperClientHealthCheckQuarantineTimeInSeconds" => quarantine: Duration as Seconds[1..=864_000] = "1800";
}

impl BookKeeper {
    /// Name and password for bookies, if one is to be told.
    pub fn login(&self) -> Option<(String, String)> {
        self.authentication?;
        let value = self.authentication_value.as_deref()?;
        let is_known = self.authentication_parameter.as_deref() == Some("sasl.jaas.config")
            && value.trim_start().starts_with("org.apache.zookeeper.server.auth.DigestLoginModule");
        let option = |name: &str| {
            let (_, rest) = value.split_once(&format!(" {name}=\""))?;
            rest.split_once('"').map(|(option, _)| option.to_owned())
        };
        is_known.then_some(())?;
        Some((option("username")?, option("password")?))
    }

    /// What contradicts what.
    pub(crate) fn conflicts(&self, conflicts: &mut Vec<String>) {
        let sizes = [
            ("managedLedgerDefaultEnsembleSize", self.ensemble_size),
            ("managedLedgerDefaultWriteQuorum", self.write_quorum),
            ("managedLedgerDefaultAckQuorum", self.ack_quorum),
        ];
        for [(larger, most), (smaller, size)] in sizes.array_windows() {
            if size > most {
                conflicts
                    .push(format!("{smaller} = {size} is greater than {larger} = {most}: it must be less or equal"));
            }
        }
        if self.tls && self.tls_trusted.is_none() {
            conflicts.push("bookkeeperTLSClientAuthentication needs bookkeeperTLSTrustCertsFilePath".to_owned());
        }
        if self.tls_certificate.is_some() != self.tls_key.is_some() {
            let why = "bookkeeperTLSCertificateFilePath and bookkeeperTLSKeyFilePath need each other";
            conflicts.push(why.to_owned());
        }
        if self.authentication.is_some() && self.login().is_none() {
            let why = "bookkeeperClientAuthenticationPlugin needs bookkeeperClientAuthenticationParametersName = \
                       sasl.jaas.config and a DigestLoginModule in bookkeeperClientAuthenticationParameters";
            conflicts.push(why.to_owned());
        }
    }
}
