package io.hearthd.spark.allocation;

import java.util.Collections;
import java.util.Map;
import java.util.Timer;
import org.apache.spark.ExecutorAllocationManager;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.api.plugin.DriverPlugin;
import org.apache.spark.api.plugin.PluginContext;

/**
 * The part of the driver's plugin that makes dynamic allocation safe as a default. Each of its
 * parts mends one way in which a job would otherwise do worse than with Standalone's fixed set of
 * executors.
 *
 * <ul>
 *   <li>Parallelism splits work for the cores that the job may get.
 *   <li>Pacer gives a large stage all its executors at once, and a tiny one no second.
 *   <li>BarrierGate lets barrier stages run.
 *   <li>StateKeeper keeps the executors that hold the state of a stream.
 *   <li>IdleClock keeps smaller executors that Hearth would only replace.
 * </ul>
 *
 * <p>With or without dynamic allocation, Pauses lets executors finish their tasks before they
 * leave, and Reporter tells the master what a preemption would cost.
 */
public final class Allocation implements DriverPlugin {
  private static final String DYNAMIC = "spark.dynamicAllocation.enabled";

  /** The values that Hearth has chosen: see sizing.Defaults. */
  private static final String DEFAULTS = "spark.executorEnv.HEARTH_DEFAULTS";

  private SparkContext context;

  private final Timer timer = new Timer("hearth-allocation", true);

  /** It is null if it could not be installed. */
  private Reporter reporter;

  /** It is null unless the application uses dynamic allocation on a cluster. */
  private Parallelism parallelism;

  /** Spark calls this before it creates its schedulers and registers with a master. */
  @Override
  public Map<String, String> init(SparkContext context, PluginContext unused) {
    this.context = context;
    SparkConf conf = context.conf();
    try {
      reporter = new Reporter(context);
      if (!conf.getBoolean(DYNAMIC, false)) {
        return Collections.emptyMap();
      }
      parallelism = new Parallelism(context);
      BarrierGate.configure(conf);
    } catch (Throwable e) {
      warn(e);
    }
    return Collections.emptyMap();
  }

  /** Withdraws Hearth's default of dynamic allocation, which is safe only with this plugin. */
  public static void withdrawDefault(SparkConf conf) {
    String defaults = conf.get(DEFAULTS, "");
    if (defaults.contains("dynamic=true")) {
      conf.set(DYNAMIC, "false").set(DEFAULTS, defaults.replace("dynamic=true", "dynamic=false"));
    }
  }

  /** Spark calls this last in the constructor of SparkContext, and so before the first job. */
  @Override
  public void registerMetrics(String app, PluginContext unused) {
    if (reporter == null) {
      return;
    }
    try {
      reporter.start();
      if (parallelism == null) {
        return;
      }
      ExecutorAllocationManager manager = context.executorAllocationManager().get();
      context.listenerBus().addToManagementQueue(new StateKeeper(manager.executorMonitor()));
      BarrierGate.install(context, manager, parallelism, timer);
      // Without the pacer, even a tiny job would ask for many executors for its many partitions.
      Pacer.install(context, manager, parallelism, timer);
      parallelism.install();
      IdleClock.install(context, manager, reporter.pauses(), timer);
    } catch (Throwable e) {
      warn(e);
    }
  }

  @Override
  public void shutdown() {
    timer.cancel();
    if (reporter != null) {
      reporter.stop();
    }
  }

  /** Reports a difference in this release that Release has missed. */
  private static void warn(Throwable e) {
    System.err.println(
        "WARNING: Hearth cannot adapt dynamic allocation to this Spark release, so barrier stages"
            + " may fail and the job may stay on one executor. Upgrade Hearth, or set"
            + " spark.dynamicAllocation.enabled=false: "
            + e);
  }
}
