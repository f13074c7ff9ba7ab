<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>plerion</groupId>
  <artifactId>bookies-on-etcd</artifactId>
  <version>1</version>
  <dependencies>
    <!-- Pulsar's metadata driver for BookKeeper. It depends on bookkeeper-server 4.17.2 and the etcd client. -->
    <dependency>
      <groupId>org.apache.pulsar</groupId>
      <artifactId>pulsar-metadata</artifactId>
      <version>4.0.7</version>
    </dependency>
    <dependency>
      <groupId>org.apache.logging.log4j</groupId>
      <artifactId>log4j-slf4j2-impl</artifactId>
      <version>2.23.1</version>
    </dependency>
  </dependencies>
</project>
