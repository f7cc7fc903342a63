import java.util.Timer;
import java.util.TimerTask;
import org.apache.spark.ExecutorAllocationManager;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.scheduler.*;

/**
 * Requests executors by how long the work takes. Spark only counts the waiting tasks, and doubles
 * its requests each second. That is slow for a large stage, and yet a tiny one of 96 tasks asks for
 * dozens of executors while its first executor warms up.
 *
 * <p>The pacer removes the pause between Spark's requests, and instead keeps Spark's maximum at
 * what HearthWorkload justifies. Lowering the maximum takes no executor away.
 */
class HearthPacer extends SparkListener {
  private static final String PREFIX = "spark.dynamicAllocation.";
  private static final long TICK_MS = 200L;

  private final SparkContext context;
  private final SparkConf conf;
  private final ExecutorAllocationManager manager;
  private final HearthParallelism parallelism;
  private final HearthWorkload workload;

  /** Only the timer's thread uses it. */
  private boolean warned;

  private HearthPacer(
      SparkContext context, ExecutorAllocationManager manager, HearthParallelism parallelism) {
    this.context = context;
    this.conf = context.conf();
    this.manager = manager;
    this.parallelism = parallelism;
    double tasks = HearthCores.perExecutor(context) / conf.getDouble("spark.task.cpus", 1.0);
    this.workload = new HearthWorkload(Math.max((int) tasks, 1));
  }

  /** Does nothing if the user has chosen Spark's pace. */
  static void install(
      SparkContext context,
      ExecutorAllocationManager manager,
      HearthParallelism parallelism,
      Timer timer) {
    SparkConf conf = context.conf();
    if (conf.contains(PREFIX + "schedulerBacklogTimeout")
        || conf.contains(PREFIX + "sustainedSchedulerBacklogTimeout")) {
      return;
    }
    final HearthPacer pacer = new HearthPacer(context, manager, parallelism);
    pacer.tick(); // sets the maximum, without which a timeout of 0 would flood the master
    pacer.setInManager("sustainedSchedulerBacklogTimeoutS", Long.valueOf(0L));
    context.listenerBus().addToManagementQueue(pacer);
    TimerTask tick =
        new TimerTask() {
          public void run() {
            pacer.tick();
          }
        };
    timer.schedule(tick, TICK_MS, TICK_MS);
  }

  public void onStageSubmitted(SparkListenerStageSubmitted event) {
    workload.startStage(event.stageInfo().stageId(), event.stageInfo().numTasks(), now());
  }

  public void onStageCompleted(SparkListenerStageCompleted event) {
    workload.endStage(event.stageInfo().stageId());
  }

  public void onTaskEnd(SparkListenerTaskEnd event) {
    if (event.taskInfo().successful()) {
      workload.finishTask(event.stageId(), event.taskInfo().duration() / 1000.0, now());
    }
  }

  void tick() {
    int executors = HearthCores.fullExecutors(context);
    if (executors == 0) {
      workload.awaitFirstExecutor(now());
    }
    int wanted = Math.max(workload.executors(now()), executors);
    int most = conf.getInt(PREFIX + "maxExecutors", Integer.MAX_VALUE);
    setInManager("maxNumExecutors", Integer.valueOf(Math.min(wanted, most)));
    warnIfCapped();
  }

  private void warnIfCapped() {
    int cap = HearthParallelism.MAX_BLIND_PARTITIONS;
    if (warned || !workload.hasSlowStage(cap, now())) {
      return;
    }
    int cores = parallelism.cores();
    if (cores > cap && !conf.contains(HearthParallelism.PROPERTY)) {
      warned = true;
      System.err.println(
          String.format(
              "WARNING: Hearth: a slow stage has only %1$d tasks, although this job may get %2$d"
                  + " cores. To use them all, pass %2$d partitions to parallelize, range or"
                  + " repartition.",
              new Object[] {Integer.valueOf(cap), Integer.valueOf(cores)}));
    }
  }

  private void setInManager(String field, Object value) {
    synchronized (manager) {
      HearthReflection.set(manager, ExecutorAllocationManager.class, field, value);
    }
  }

  private static double now() {
    return System.nanoTime() / 1e9;
  }
}
