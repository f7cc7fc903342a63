package io.hearthd.spark;

import io.hearthd.spark.agent.Agent;
import io.hearthd.spark.allocation.Allocation;
import io.hearthd.spark.comet.Comet;
import io.hearthd.spark.driver.Differences;
import io.hearthd.spark.driver.FailedParts;
import io.hearthd.spark.driver.Progress;
import io.hearthd.spark.driver.Redaction;
import io.hearthd.spark.driver.Streams;
import io.hearthd.spark.eventlog.EventLog;
import io.hearthd.spark.eventlog.ProgramKeys;
import io.hearthd.spark.files.FileClient;
import io.hearthd.spark.files.FileServer;
import io.hearthd.spark.files.Guards;
import io.hearthd.spark.files.LostConfiguration;
import io.hearthd.spark.files.SharedDisks;
import io.hearthd.spark.kerberos.Login;
import io.hearthd.spark.kerberos.Tokens;
import io.hearthd.spark.stages.StageListener;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.api.plugin.DriverPlugin;
import org.apache.spark.api.plugin.ExecutorPlugin;
import org.apache.spark.api.plugin.PluginContext;
import org.apache.spark.api.plugin.SparkPlugin;

/**
 * Hearth's plugin for drivers and executors. It decides which of its parts a SparkContext gets:
 * only Redaction with {@link StockSpark}, and only those that use Spark's public API unless {@link
 * Release} accepts the release.
 */
public final class HearthPlugin implements SparkPlugin {
  private static volatile boolean clusterMode;

  /** It is set for a cluster-mode driver that was started with the switch. */
  private static volatile boolean startedAsStock;

  /**
   * Adds the plugin to the submitted properties of a cluster-mode driver. With the switch, it does
   * so only to keep the job's secrets masked.
   */
  public static void addToClusterDriver(SparkConf submitted) {
    clusterMode = true;
    startedAsStock = StockSpark.isChosen(submitted);
    Redaction.remember(submitted);
    Comet.addPlugin(submitted);
    if (!startedAsStock || Redaction.hasSecrets()) {
      Plugins.add(submitted, HearthPlugin.class);
    }
  }

  @Override
  public DriverPlugin driverPlugin() {
    return new Parts();
  }

  /** Executors load the plugin only if their driver has a FileServer. */
  @Override
  public ExecutorPlugin executorPlugin() {
    return new ExecutorParts();
  }

  private static final class ExecutorParts implements ExecutorPlugin {
    private final FileClient files = new FileClient();

    @Override
    public void init(PluginContext driver, Map<String, String> conf) {
      Tokens.fetchInExecutor(driver, conf);
      files.init(driver, conf);
    }

    @Override
    public void onTaskStart() {
      files.onTaskStart();
    }
  }

  /** Passes Spark's calls on to each part of the driver's plugin. */
  private static final class Parts implements DriverPlugin {
    private final List<DriverPlugin> parts = new ArrayList<>();

    // These are null unless they are among the parts.
    private FileServer files;
    private SharedDisks disks;
    private Tokens tokens;

    @Override
    public Map<String, String> init(SparkContext context, PluginContext plugin) {
      choose(context);
      if (files == null || !usesCluster(context)) {
        Plugins.remove(context.conf(), HearthPlugin.class);
      }
      Map<String, String> forExecutors = new HashMap<>();
      for (DriverPlugin part : parts) {
        forExecutors.putAll(part.init(context, plugin));
      }
      return forExecutors;
    }

    private void choose(SparkContext context) {
      SparkConf conf = context.conf();
      if (clusterMode) {
        parts.add(new Redaction());
        Comet.configure(conf);
      }
      if (startedAsStock) {
        return;
      }
      if (StockSpark.isChosen(conf)) {
        Allocation.withdrawDefault(conf);
        warn(
            StockSpark.PROPERTY
                + " was set after Hearth had prepared this driver, which therefore keeps its JVM"
                + " options and the size of its executors; pass it to hearth spark submit or"
                + " hearth spark properties");
        return;
      }
      if (clusterMode) {
        Collections.addAll(
            parts,
            new Progress(),
            new FailedParts(),
            new Streams(),
            new StageListener(),
            new Differences());
      }
      boolean allocates = Agent.has(Agent.ALLOCATION) && usesCluster(context);
      boolean checksDisks = clusterMode || (Agent.has(Agent.DISKS) && usesCluster(context));
      if (!checksDisks && !allocates) {
        return;
      }
      boolean kerberos = Login.mayApply(context);
      String problem = Release.problem(kerberos);
      if (problem != null) {
        Allocation.withdrawDefault(conf);
        warnOfRelease(problem, kerberos);
        return;
      }
      if (kerberos) { // before the parts that may use HDFS
        tokens = new Tokens();
        parts.add(tokens);
      }
      if (clusterMode) {
        Collections.addAll(parts, new EventLog(), new LostConfiguration());
      }
      parts.add(new ProgramKeys());
      if (checksDisks) {
        disks = new SharedDisks(clusterMode);
        files = new FileServer(clusterMode);
        Collections.addAll(parts, disks, files, new Guards(clusterMode));
      }
      if (allocates) {
        parts.add(new Allocation());
      }
    }

    private static boolean usesCluster(SparkContext context) {
      return context.master().startsWith("spark://");
    }

    private static void warnOfRelease(String problem, boolean kerberos) {
      String losses = "this job requests executors as on Spark Standalone and writes unchecked";
      if (kerberos) {
        losses += ", gives its executors no Kerberos tokens";
      }
      if (clusterMode) {
        losses += ", has no default event log, and cannot use relative paths across hosts";
      }
      warn(
          problem
              + ", so "
              + losses
              + ". Upgrade Hearth, or choose another release with --spark-version.");
    }

    private static void warn(String text) {
      System.err.println("WARNING: Hearth: " + text);
    }

    @Override
    public void registerMetrics(String app, PluginContext plugin) {
      for (DriverPlugin part : parts) {
        part.registerMetrics(app, plugin);
      }
    }

    @Override
    public Object receive(Object message) {
      if (message instanceof String) {
        return tokens.receive(message);
      }
      Object response = disks.receive(message);
      return response != null ? response : files.receive(message);
    }

    @Override
    public void shutdown() {
      for (DriverPlugin part : parts) {
        part.shutdown();
      }
    }
  }
}
