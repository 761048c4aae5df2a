<!-- Names the jars of the Apache Kafka broker that the tests start. Nothing is built: see kafka.py. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>streamweave-lab</groupId>
  <artifactId>kafka-for-tests</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>kafka_2.13</artifactId>
      <!-- 4.3.0 to 4.4.0 may never end a transaction that was being committed at a restart (KAFKA-20734). -->
      <version>4.2.2</version>
    </dependency>
    <dependency>
      <!-- Without a logger, a broker that fails to start says nothing. -->
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-simple</artifactId>
      <version>1.7.36</version>
    </dependency>
  </dependencies>
</project>
