package io.hearthd.spark.driver;

import java.util.regex.Pattern;
import org.apache.spark.SparkConf;

/**
 * Decides what a local master means in a cluster-mode driver. In a Python program's code, local[*]
 * and local[4] ask for parallelism, so they mean the cluster. People choose local and local[1] for
 * the order of their tasks, so those stay in the driver.
 */
final class LocalMaster {
  /** See submit.MasterProperty in the Go code. Stored jobs from before that property lack it. */
  static final String SUBMITTED = "spark.submitter.master";

  static final String MASTER = "spark.master";
  private static final String HOST = "spark.driver.host";
  private static final String BIND = "spark.driver.bindAddress";

  private static final Pattern PARALLEL =
      Pattern.compile("local\\[(\\*|0*([2-9]|[1-9]\\d+))(\\s*,\\s*\\d+)?\\]");

  private static final Pattern LOOPBACK =
      Pattern.compile("(?i)localhost|127\\.[\\d.]+|\\[?::1\\]?");

  /** The cluster's URL, or null if each master means what it says. */
  private final String cluster;

  private final SparkConf submitted;

  /** The local master that the program has named last, if that means the cluster. */
  private volatile String replaced;

  private volatile boolean announced;

  LocalMaster(SparkConf submitted) {
    this.submitted = submitted;
    cluster = submitted.get(SUBMITTED, "").equals("cluster") ? submitted.get(MASTER) : null;
  }

  /** Reports whether the user has submitted the job with a local --master. */
  static boolean isSubmitted(SparkConf conf) {
    return conf.get(SUBMITTED, "").startsWith("local");
  }

  /** Returns the master to use for one that the program names. */
  String translate(String master) {
    if (cluster == null || !PARALLEL.matcher(master).matches()) {
      return master;
    }
    replaced = master;
    return cluster;
  }

  /** Changes the properties with which the program is about to start a SparkContext. */
  void apply(SparkConf conf) {
    String master = translate(conf.get(MASTER, ""));
    boolean usesCluster = master.equals(cluster);
    if (usesCluster) {
      conf.set(MASTER, master);
    }
    // Loopback suits a laptop on a VPN, but executors on other hosts could not reach the driver.
    // Nor could the driver reach itself, if the other address is still the worker's.
    if (usesCluster || isLoopback(conf, HOST) != isLoopback(conf, BIND)) {
      for (String name : new String[] {HOST, BIND}) {
        if (isLoopback(conf, name) && submitted.contains(name)) {
          conf.set(name, submitted.get(name));
        }
      }
    }
    if (usesCluster && replaced != null) {
      announced = true;
      Differences.warn("the program names the master " + replaced + ", and gets the cluster");
    }
  }

  private static boolean isLoopback(SparkConf conf, String address) {
    return LOOPBACK.matcher(conf.get(address, "")).matches();
  }

  /** Follows the program's failure, because any refusal or error may come from the executors. */
  void offerDriver() {
    if (announced) {
      Differences.warn(
          "if the program works only on one machine, submit it with --master '"
              + replaced
              + "', which runs it inside its driver");
    }
  }
}
