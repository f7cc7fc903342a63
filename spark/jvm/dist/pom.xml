<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
         xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 https://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>

  <parent>
    <groupId>io.hearthd</groupId>
    <artifactId>hearth-spark-parent</artifactId>
    <version>0</version>
  </parent>

  <artifactId>hearth-spark-dist</artifactId>
  <description>Joins the other modules into the jar that Hearth's binary embeds.</description>

  <dependencies>
    <dependency>
      <groupId>io.hearthd</groupId>
      <artifactId>hearth-spark-core</artifactId>
      <version>${project.version}</version>
    </dependency>
    <dependency>
      <groupId>io.hearthd</groupId>
      <artifactId>hearth-spark-shim-spark3</artifactId>
      <version>${project.version}</version>
    </dependency>
    <dependency>
      <groupId>io.hearthd</groupId>
      <artifactId>hearth-spark-shim-spark4</artifactId>
      <version>${project.version}</version>
    </dependency>
    <dependency>
      <groupId>io.hearthd</groupId>
      <artifactId>hearth-spark-connect</artifactId>
      <version>${project.version}</version>
    </dependency>
  </dependencies>

  <build>
    <finalName>hearth-spark</finalName>
    <plugins>
      <plugin>
        <artifactId>maven-shade-plugin</artifactId>
        <version>3.6.0</version>
        <executions>
          <execution>
            <goals>
              <goal>shade</goal>
            </goals>
            <configuration>
              <createDependencyReducedPom>false</createDependencyReducedPom>
              <transformers>
                <transformer implementation="org.apache.maven.plugins.shade.resource.ManifestResourceTransformer">
                  <manifestEntries>
                    <Premain-Class>io.hearthd.spark.agent.Agent</Premain-Class>
                  </manifestEntries>
                </transformer>
              </transformers>
            </configuration>
          </execution>
        </executions>
      </plugin>
    </plugins>
  </build>
</project>
