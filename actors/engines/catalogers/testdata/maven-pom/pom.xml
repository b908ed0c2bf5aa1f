<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>org.acme</groupId>
    <artifactId>parent</artifactId>
    <version>${revision}</version>
  </parent>
  <artifactId>shop</artifactId>
  <licenses><license><name>Apache-2.0</name></license></licenses>
  <properties>
    <revision>2.0-SNAPSHOT</revision>
    <guava.base>31.1</guava.base>
    <guava.version>${guava.base}-jre</guava.version>
  </properties>
  <dependencyManagement>
    <dependencies>
      <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-api</artifactId><version>2.0.7</version></dependency>
      <dependency><groupId>org.unused</groupId><artifactId>unused</artifactId><version>1.0</version></dependency>
      <dependency>
        <groupId>org.acme</groupId><artifactId>bom</artifactId><version>1</version>
        <type>pom</type><scope>import</scope>
      </dependency>
    </dependencies>
  </dependencyManagement>
  <dependencies>
    <dependency><groupId>com.google.guava</groupId><artifactId>guava</artifactId><version>${guava.version}</version></dependency>
    <!-- a sister module -->
    <dependency><groupId>${project.groupId}</groupId><artifactId>${project.artifactId}-api</artifactId><version>${project.version}</version></dependency>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-api</artifactId></dependency>
    <dependency><groupId>junit</groupId><artifactId>junit</artifactId><version>[4.13.2]</version><scope>test</scope></dependency>
    <dependency><groupId>org.range</groupId><artifactId>range</artifactId><version>[1.0,2.0)</version></dependency>
    <dependency><groupId>org.unknown</groupId><artifactId>unknown</artifactId><version>${not.here}</version></dependency>
    <dependency><groupId>org.acme</groupId><artifactId>by-bom</artifactId></dependency>
    <dependency><groupId>${not.here}</groupId><artifactId>nameless</artifactId><version>1</version></dependency>
  </dependencies>
</project>
