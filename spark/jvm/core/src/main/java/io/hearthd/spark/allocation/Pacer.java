package io.hearthd.spark.allocation;

import io.hearthd.spark.internal.Reflection;
import java.util.Timer;
import org.apache.spark.ExecutorAllocationManager;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.scheduler.SparkListener;
import org.apache.spark.scheduler.SparkListenerStageCompleted;
import org.apache.spark.scheduler.SparkListenerStageSubmitted;
import org.apache.spark.scheduler.SparkListenerTaskEnd;

/**
 * Requests executors by how long the work takes. Spark only counts the waiting tasks, and doubles
 * its requests each second. That is slow for a large stage, and yet a tiny one of 96 tasks asks for
 * dozens of executors while its first executor warms up.
 *
 * <p>The pacer removes the pause between Spark's requests, and instead keeps Spark's maximum at
 * what Workload justifies. Lowering the maximum takes no executor away.
 */
final class Pacer extends SparkListener {
  private static final String PREFIX = "spark.dynamicAllocation.";
  private static final long TICK_MS = 200L;

  private final SparkContext context;
  private final SparkConf conf;
  private final ExecutorAllocationManager manager;
  private final Parallelism parallelism;
  private final Workload workload;

  /** Only the timer's thread uses it. */
  private boolean warned;

  private Pacer(SparkContext context, ExecutorAllocationManager manager, Parallelism parallelism) {
    this.context = context;
    this.conf = context.conf();
    this.manager = manager;
    this.parallelism = parallelism;
    double tasks = Cores.perExecutor(context) / conf.getDouble("spark.task.cpus", 1.0);
    this.workload = new Workload(Math.max((int) tasks, 1));
  }

  /** Does nothing if the user has chosen Spark's pace. */
  static void install(
      SparkContext context,
      ExecutorAllocationManager manager,
      Parallelism parallelism,
      Timer timer) {
    SparkConf conf = context.conf();
    if (conf.contains(PREFIX + "schedulerBacklogTimeout")
        || conf.contains(PREFIX + "sustainedSchedulerBacklogTimeout")) {
      return;
    }
    Pacer pacer = new Pacer(context, manager, parallelism);
    pacer.tick(); // sets the maximum, without which a timeout of 0 would flood the master
    pacer.setInManager("sustainedSchedulerBacklogTimeoutS", 0L);
    context.listenerBus().addToManagementQueue(pacer);
    Timers.repeat(timer, TICK_MS, pacer::tick);
  }

  @Override
  public void onStageSubmitted(SparkListenerStageSubmitted event) {
    workload.startStage(event.stageInfo().stageId(), event.stageInfo().numTasks(), now());
  }

  @Override
  public void onStageCompleted(SparkListenerStageCompleted event) {
    workload.endStage(event.stageInfo().stageId());
  }

  @Override
  public void onTaskEnd(SparkListenerTaskEnd event) {
    if (event.taskInfo().successful()) {
      workload.finishTask(event.stageId(), event.taskInfo().duration() / 1000.0, now());
    }
  }

  private void tick() {
    int executors = Cores.fullExecutors(context);
    if (executors == 0) {
      workload.awaitFirstExecutor(now());
    }
    int wanted = Math.max(workload.executors(now()), executors);
    int most = conf.getInt(PREFIX + "maxExecutors", Integer.MAX_VALUE);
    setInManager("maxNumExecutors", Math.min(wanted, most));
    warnIfCapped();
  }

  private void warnIfCapped() {
    int cap = Parallelism.MAX_BLIND_PARTITIONS;
    if (warned || !workload.hasSlowStage(cap, now())) {
      return;
    }
    int cores = parallelism.cores();
    if (cores > cap && !conf.contains(Parallelism.PROPERTY)) {
      warned = true;
      System.err.println(
          String.format(
              "WARNING: Hearth: a slow stage has only %1$d tasks, although this job may get %2$d"
                  + " cores. To use them all, pass %2$d partitions to parallelize, range or"
                  + " repartition.",
              cap, cores));
    }
  }

  private void setInManager(String field, Object value) {
    synchronized (manager) {
      Reflection.set(manager, ExecutorAllocationManager.class, field, value);
    }
  }

  private static double now() {
    return System.nanoTime() / 1e9;
  }
}
