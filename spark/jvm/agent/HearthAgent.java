import java.lang.instrument.Instrumentation;
import java.util.Arrays;
import java.util.List;

/**
 * The Java agent of drivers and executors. It runs before any of Spark's code. The JVM also appends
 * its jar to the class path, which gives drivers HearthAllocation, and Spark 3 the JWSFilter.
 */
public class HearthAgent {
  /** The options are a comma-separated list of features: see jvm.Feature. */
  public static void premain(String options, Instrumentation jvm) {
    List features = Arrays.asList((Object[]) String.valueOf((Object) options).split(","));
    if (features.contains("guard")) {
      guardPorts(jvm);
    }
    if (features.contains("files")) {
      hookFiles(jvm);
    }
    if (features.contains("codecs")) {
      HearthCodecs.load();
    }
    if (features.contains("allocation") && seesSpark()) {
      // A properties file could name the plugin too, but would then fail a JVM without this jar.
      System.setProperty("spark.plugins.defaultList", "HearthAllocation");
    }
  }

  private static boolean seesSpark() {
    return ClassLoader.getSystemResource("org/apache/spark/SparkConf.class") != null;
  }

  private static void hookFiles(Instrumentation jvm) {
    try {
      HearthFileHooks.install(jvm);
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
      HearthGuardInstaller.install(jvm);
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
