<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
         xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 https://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>

  <parent>
    <groupId>io.hearthd</groupId>
    <artifactId>hearth-spark-parent</artifactId>
    <version>0</version>
    <relativePath>../../pom.xml</relativePath>
  </parent>

  <artifactId>hearth-spark-shim-spark4</artifactId>
  <description>The calls whose signatures are those of Spark 4 and Scala 2.13.</description>

  <properties>
    <spark.version>${spark4.version}</spark.version>
    <scala.binary.version>2.13</scala.binary.version>
  </properties>

  <dependencies>
    <dependency>
      <groupId>io.hearthd</groupId>
      <artifactId>hearth-spark-core</artifactId>
      <version>${project.version}</version>
    </dependency>
    <dependency>
      <groupId>org.apache.spark</groupId>
      <artifactId>spark-sql_${scala.binary.version}</artifactId>
      <version>${spark.version}</version>
      <scope>provided</scope>
    </dependency>
  </dependencies>
</project>
