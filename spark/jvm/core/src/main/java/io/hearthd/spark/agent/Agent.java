package io.hearthd.spark.agent;

import io.hearthd.spark.Plugins;
import io.hearthd.spark.TestedSeries;
import io.hearthd.spark.files.FileHooks;
import io.hearthd.spark.guard.GuardInstaller;
import java.lang.instrument.Instrumentation;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;

/**
 * The Java agent of drivers and executors. It runs before any of Spark's code. The JVM also appends
 * its jar to the class path, which is how the JVM finds all of Hearth's classes.
 */
public final class Agent {
  /** The feature with which a driver's plugin adapts dynamic allocation. */
  public static final String ALLOCATION = "allocation";

  /** The feature with which a client-mode driver's plugin checks the disks that it writes to. */
  public static final String DISKS = "disks";

  private static volatile List<String> features = Collections.emptyList();

  private Agent() {}

  /** Reports whether the options of this JVM's agent name a feature. */
  public static boolean has(String feature) {
    return features.contains(feature);
  }

  /** The options are a comma-separated list of features: see jvm.Feature. */
  public static void premain(String options, Instrumentation jvm) {
    features = Arrays.asList(String.valueOf(options).split(","));
    keepKeysOutOfLogs();
    if (has("guard")) {
      guardPorts(jvm);
    }
    if (has("files") && isTested()) {
      hookFiles(jvm);
    }
    if (has("kryo") && seesSpark()) {
      reportKryoErrors(jvm);
    }
    if (has("codecs")) {
      Codecs.load();
    }
    if ((has(ALLOCATION) || has(DISKS)) && seesSpark()) {
      // A properties file could name the plugin too, but would then fail a JVM without this jar.
      System.setProperty(Plugins.PROPERTY, "io.hearthd.spark.HearthPlugin");
    }
  }

  private static void keepKeysOutOfLogs() {
    // Spark would log a slow event with all properties of its job, which only the owner may see.
    System.getProperties().putIfAbsent("spark.scheduler.listenerbus.logSlowEvent", "false");
    String superclass = "org/apache/logging/log4j/core/impl/DefaultLogEventFactory.class";
    if (ClassLoader.getSystemResource(superclass) != null) {
      System.getProperties()
          .putIfAbsent("log4j2.logEventFactory", "io.hearthd.spark.guard.MaskingLogEvents");
    }
  }

  private static boolean isTested() {
    return TestedSeries.includes(TestedSeries.installedVersion());
  }

  private static void reportKryoErrors(Instrumentation jvm) {
    try {
      KryoClose.install(jvm);
    } catch (Throwable e) { // also a LinkageError
      System.err.println(
          "WARNING: Hearth: with this Spark release, a full disk may drop rows from a shuffle or a"
              + " cache: "
              + e);
    }
  }

  private static boolean seesSpark() {
    return ClassLoader.getSystemResource("org/apache/spark/SparkConf.class") != null;
  }

  private static void hookFiles(Instrumentation jvm) {
    try {
      FileHooks.install(jvm);
    } catch (Throwable e) { // most jobs use no relative path
      System.err.println(
          "WARNING: Hearth: with this Spark release, relative paths do not work across hosts: "
              + e);
    }
  }

  private static void guardPorts(Instrumentation jvm) {
    if (!seesSpark()) {
      exit(
          "Hearth's agent needs Spark's jars on the JVM's own class path: use spark-submit, or add"
              + " them to -cp");
    }
    try {
      GuardInstaller.install(jvm);
    } catch (Throwable e) { // also a LinkageError
      exit(
          "Hearth cannot guard the ports of this Spark release, so anyone could download "
              + "its files: use a release that docs/reference/spark.md lists, or upgrade Hearth ("
              + e
              + ")");
    }
    // Spark sends the properties below spark.network to the masters: see jvm.GuardedProperty.
    System.setProperty("spark.network.hearth.guarded", "true");
  }

  /** The worker reports this line as the reason. */
  private static void exit(String reason) {
    System.err.println("Error: " + reason);
    System.exit(1);
  }
}
