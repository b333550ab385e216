<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>org.springframework.boot</groupId>
    <artifactId>spring-boot-starter-parent</artifactId>
    <version>4.2.0</version>
    <relativePath/>
  </parent>
  <groupId>example</groupId>
  <artifactId>driver</artifactId>
  <version>1</version>
  <properties>
    <grpc-java.version>1.85.1</grpc-java.version>
  </properties>
  <dependencies>
    <dependency><groupId>example</groupId><artifactId>orders</artifactId><version>1</version></dependency>
    <dependency><groupId>com.google.code.gson</groupId><artifactId>gson</artifactId></dependency>
    <dependency><groupId>io.spiffe</groupId><artifactId>java-spiffe-core</artifactId><version>0.8.17</version></dependency>
    <dependency><groupId>io.spiffe</groupId><artifactId>grpc-netty-linux</artifactId><version>0.8.17</version></dependency>
    <dependency><groupId>org.springframework.cloud</groupId><artifactId>spring-cloud-starter-consul-config</artifactId><version>5.1.0</version></dependency>
  </dependencies>
</project>
