import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Timer;
import org.apache.spark.ExecutorAllocationManager;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.api.plugin.*;

/**
 * The driver's plugin that makes dynamic allocation safe as a default. Each of its parts mends one
 * way in which a job would otherwise do worse than with Standalone's fixed set of executors.
 *
 * <ul>
 *   <li>HearthParallelism splits work for the cores that the job may get.
 *   <li>HearthPacer gives a large stage all its executors at once, and a tiny one no second.
 *   <li>HearthBarrierGate lets barrier stages run.
 *   <li>HearthStateKeeper keeps the executors that hold the state of a stream.
 *   <li>HearthIdleClock keeps smaller executors that Hearth would only replace.
 * </ul>
 *
 * <p>With or without dynamic allocation, HearthPauses lets executors finish their tasks before they
 * leave, and HearthReporter tells the master what a preemption would cost.
 *
 * <p>It installs none of them unless HearthRelease accepts the release.
 */
public class HearthAllocation implements SparkPlugin, DriverPlugin {
  /** Spark prepends this list to spark.plugins, which a program may replace. */
  private static final String PLUGINS = "spark.plugins.defaultList";

  private static final String EXTENSIONS = "spark.sql.extensions";

  private static final String DYNAMIC = "spark.dynamicAllocation.enabled";

  /** The values that Hearth has chosen: see sizing.Defaults. */
  private static final String DEFAULTS = "spark.executorEnv.HEARTH_DEFAULTS";

  private SparkContext context;

  /** It is null if the plugin leaves Spark alone. */
  private Timer timer;

  /** It is null if the plugin leaves Spark alone. */
  private HearthReporter reporter;

  /** It is null unless the application uses dynamic allocation on a cluster. */
  private HearthParallelism parallelism;

  public DriverPlugin driverPlugin() {
    return this;
  }

  public ExecutorPlugin executorPlugin() {
    return null;
  }

  /** Spark calls this before it creates its schedulers and registers with a master. */
  public Map init(SparkContext context, PluginContext unused) {
    this.context = context;
    SparkConf conf = context.conf();
    removeFromPlugins(conf, "HearthAllocation");
    if (!context.master().startsWith("spark://")) {
      return Collections.emptyMap();
    }
    String problem = HearthRelease.problem();
    if (problem != null) {
      fallBack(conf, problem);
      return Collections.emptyMap();
    }
    timer = new Timer("hearth-allocation", true);
    try {
      reporter = new HearthReporter(context);
      if (!conf.getBoolean(DYNAMIC, false)) {
        return Collections.emptyMap();
      }
      parallelism = new HearthParallelism(context);
      HearthBarrierGate.configure(conf);
    } catch (Throwable e) {
      warn(e);
    }
    return Collections.emptyMap();
  }

  /** Withdraws Hearth's default of dynamic allocation, which is safe only with this plugin. */
  private static void fallBack(SparkConf conf, String problem) {
    String defaults = conf.get(DEFAULTS, "");
    if (defaults.contains("dynamic=true")) {
      conf.set(DYNAMIC, "false").set(DEFAULTS, defaults.replace("dynamic=true", "dynamic=false"));
    }
    System.err.println(
        "WARNING: Hearth: "
            + problem
            + ", so this job requests executors as on Spark Standalone, with "
            + DYNAMIC
            + "="
            + conf.get(DYNAMIC, "false")
            + ". Upgrade Hearth, or choose another release with --spark-version.");
  }

  /** Spark reads the property when it creates the first SQL session. */
  static void addExtension(SparkConf conf, String extension) {
    String others = conf.get(EXTENSIONS, "");
    conf.set(EXTENSIONS, others.isEmpty() ? extension : others + "," + extension);
  }

  /** Executors get the driver's properties, and need not have the plugin's class. */
  static void removeFromPlugins(SparkConf conf, String plugin) {
    List others = new ArrayList(Arrays.asList((Object[]) conf.get(PLUGINS, "").split(",")));
    others.removeAll(Arrays.asList(new Object[] {plugin, ""}));
    if (others.isEmpty()) {
      conf.remove(PLUGINS);
    } else {
      conf.set(PLUGINS, String.join(",", others));
    }
  }

  /** Spark calls this last in the constructor of SparkContext, and so before the first job. */
  public void registerMetrics(String app, PluginContext unused) {
    if (reporter == null) {
      return;
    }
    try {
      reporter.start();
      if (parallelism == null) {
        return;
      }
      ExecutorAllocationManager manager =
          (ExecutorAllocationManager) context.executorAllocationManager().get();
      context.listenerBus().addToManagementQueue(new HearthStateKeeper(manager.executorMonitor()));
      HearthBarrierGate.install(context, manager, parallelism, timer);
      // Without the pacer, even a tiny job would ask for many executors for its many partitions.
      HearthPacer.install(context, manager, parallelism, timer);
      parallelism.install();
      HearthIdleClock.install(context, manager, reporter.pauses, timer);
    } catch (Throwable e) {
      warn(e);
    }
  }

  public void shutdown() {
    if (timer != null) {
      timer.cancel();
    }
    if (reporter != null) {
      reporter.stop();
    }
  }

  /** Reports a difference in this release that HearthRelease has missed. */
  static void warn(Throwable e) {
    System.err.println(
        "WARNING: Hearth cannot adapt dynamic allocation to this Spark release, so barrier stages"
            + " may fail and the job may stay on one executor. Upgrade Hearth, or set"
            + " spark.dynamicAllocation.enabled=false: "
            + e);
  }
}
