package io.hearthd.spark.allocation;

import io.hearthd.spark.internal.Reflection;
import java.util.Timer;
import java.util.TimerTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import org.apache.spark.ExecutorAllocationManager;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.internal.config.ConfigEntry;
import scala.collection.immutable.Map$;

/**
 * Spark refuses a barrier stage with dynamic allocation, because nothing would request its
 * executors. This class replaces the context's SparkConf, tells that one check that dynamic
 * allocation is off, and requests the executors.
 *
 * <p>It is public because PySpark calls the methods of the SparkConf by reflection.
 */
public final class BarrierGate extends SparkConf {
  private static final String ENABLED = "spark.dynamicAllocation.enabled";
  static final String CHECK = "spark.scheduler.barrier.maxConcurrentTasksCheck.";
  private static final String CHECKER = ".checkBarrierStageWithDynamicAllocation";

  /** Longer than Spark takes to count the slots after its check. */
  private static final long COUNT_MS = 500L;

  /** Adaptive execution submits a stage that writes a shuffle here. Spark counts its slots once. */
  private static final String COUNTS_ONCE = ".handleMapStageSubmitted";

  /**
   * Such a stage stops waiting if no executor has arrived for this long, and then fails if it has
   * too few slots. The time must cover a preemption and the start of a JVM on a busy host.
   */
  private static final long ARRIVAL_MS = 120_000L;

  private static final long POLL_MS = 100L;

  /** It is set while such a stage waits. A JVM has one SparkContext at a time. */
  static volatile boolean awaitsCores;

  private final SparkContext context;
  private final ExecutorAllocationManager manager;
  private final Parallelism parallelism;
  private final Timer timer;
  private final SparkConf original;

  private BarrierGate(
      SparkContext context,
      ExecutorAllocationManager manager,
      Parallelism parallelism,
      Timer timer) {
    super(false);
    this.context = context;
    this.manager = manager;
    this.parallelism = parallelism;
    this.timer = timer;
    this.original = context.conf();
    Reflection.shareProperties(this, original);
  }

  /** Keeps Spark's ten minutes of waiting for slots, in shorter steps than its 15 s. */
  static void configure(SparkConf conf) {
    if (!conf.contains(CHECK + "interval") && !conf.contains(CHECK + "maxFailures")) {
      conf.set(CHECK + "interval", "2s").set(CHECK + "maxFailures", "300");
    }
  }

  static void install(
      SparkContext context,
      ExecutorAllocationManager manager,
      Parallelism parallelism,
      Timer timer) {
    BarrierGate gate = new BarrierGate(context, manager, parallelism, timer);
    Reflection.set(context, SparkContext.class, "_conf", gate);
  }

  /** The check of newer releases reads the property here. */
  @Override
  @SuppressWarnings("unchecked") // ENABLED is a Boolean
  public <T> T get(ConfigEntry<T> entry) {
    if (!entry.key().equals(ENABLED) || !Reflection.calledBy(CHECKER)) {
      return original.get(entry);
    }
    requestExecutors();
    return (T) Boolean.FALSE;
  }

  /** The check of older releases, such as 3.5, reads it from a copy. */
  @Override
  public SparkConf clone() {
    SparkConf copy = original.clone();
    if (!Reflection.calledBy(CHECKER)) {
      return copy;
    }
    requestExecutors();
    return copy.set(ENABLED, "false");
  }

  private void requestExecutors() {
    Growth growth = new Growth(context, manager);
    if (Reflection.calledBy(COUNTS_ONCE)) {
      int all = Math.max(parallelism.cores(), 1);
      synchronized (Growth.class) { // an earlier stage's Growth must not lower the minimum now
        growth.request(Cores.toExecutors(context, all));
        awaitsCores = true;
        try {
          awaitCores(all);
        } finally {
          awaitsCores = false;
        }
      }
    }
    timer.schedule(growth, COUNT_MS);
  }

  /** Blocks Spark's DAG scheduler, which executors do not need in order to register. */
  private void awaitCores(int wanted) {
    int most = 0;
    for (long quietMs = 0; quietMs < ARRIVAL_MS && !context.isStopped(); quietMs += POLL_MS) {
      int cores = Cores.registered(context);
      if (cores >= wanted) {
        return;
      }
      if (cores > most) {
        most = cores;
        quietMs = 0;
      }
      LockSupport.parkNanos(TimeUnit.MILLISECONDS.toNanos(POLL_MS));
    }
  }

  /** A task may capture the SparkConf. */
  private Object writeReplace() {
    return original;
  }

  /**
   * Doubles the cores while a barrier stage has too few slots, because Spark reveals its size only
   * in a log message. The executors are idle until the last one has started, so dynamic
   * allocation's minimum rises for that long.
   */
  private static final class Growth extends TimerTask {
    private final SparkContext context;
    private final ExecutorAllocationManager manager;

    Growth(SparkContext context, ExecutorAllocationManager manager) {
      this.context = context;
      this.manager = manager;
    }

    @Override
    public void run() {
      try {
        synchronized (Growth.class) {
          adjust();
        }
      } catch (Throwable e) { // it would end the timer; Spark's next check tries again
        System.err.println("WARNING: Hearth: cannot request executors for a barrier stage: " + e);
      }
    }

    private void adjust() {
      if (context.dagScheduler().barrierJobIdToNumTasksCheckFailures().isEmpty()) {
        setMinimum(least());
      } else {
        request(Math.max(2 * Cores.fullExecutors(context), 1));
      }
    }

    void request(int executors) {
      int most = context.conf().getInt("spark.dynamicAllocation.maxExecutors", Integer.MAX_VALUE);
      int total = Math.min(Math.max(executors, least()), most);
      setMinimum(total);
      context.requestTotalExecutors(total, 0, Map$.MODULE$.empty());
    }

    private int least() {
      return context.conf().getInt("spark.dynamicAllocation.minExecutors", 0);
    }

    private void setMinimum(int executors) {
      synchronized (manager) {
        Reflection.set(manager, ExecutorAllocationManager.class, "minNumExecutors", executors);
      }
    }
  }
}
