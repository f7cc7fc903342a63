package io.hearthd.spark.allocation;

import io.hearthd.spark.internal.Reflection;
import java.util.Timer;
import org.apache.spark.ExecutorAllocationManager;
import org.apache.spark.SparkContext;
import org.apache.spark.scheduler.dynalloc.ExecutorMonitor;
import org.apache.spark.util.SystemClock;

/**
 * The clock by which Spark measures how long executors have been idle. It stops while the
 * application has smaller executors, and no more cores than it requests.
 *
 * <p>For example, one long task requests one executor of 4 cores, and gets executors of 3 cores and
 * 1 core. Spark would release the idle executor, because two are more than one, and Hearth would
 * replace it, once a minute.
 *
 * <p>The clock also stops while an executor is leaving. That executor migrates its blocks only
 * after its last task, and Spark could have released its idle replacement by then.
 */
final class IdleClock extends SystemClock {
  static final String CLOCK = "org$apache$spark$scheduler$dynalloc$ExecutorMonitor$$clock";
  static final String INITIALIZING = "org$apache$spark$ExecutorAllocationManager$$initializing";
  private static final int DEFAULT_PROFILE = 0;
  private static final long TICK_MS = 200L;

  private final SparkContext context;
  private final ExecutorAllocationManager manager;
  private final Pauses pauses;

  private volatile boolean stopped;
  private long lastNanos = System.nanoTime();
  private long stoppedNanos;

  private IdleClock(SparkContext context, ExecutorAllocationManager manager, Pauses pauses) {
    this.context = context;
    this.manager = manager;
    this.pauses = pauses;
  }

  static void install(
      SparkContext context, ExecutorAllocationManager manager, Pauses pauses, Timer timer) {
    IdleClock clock = new IdleClock(context, manager, pauses);
    clock.tick();
    Reflection.set(manager.executorMonitor(), ExecutorMonitor.class, CLOCK, clock);
    Timers.repeat(timer, TICK_MS, clock::tick);
  }

  /** Spark reads it ten times a second. */
  @Override
  public synchronized long nanoTime() {
    long now = System.nanoTime();
    if (stopped) {
      stoppedNanos += now - lastNanos;
    }
    lastNanos = now;
    return now - stoppedNanos;
  }

  private void tick() {
    ExecutorMonitor monitor = manager.executorMonitor();
    int executors = monitor.executorCount();
    int cores = Cores.registered(context);
    boolean hasSmaller = cores < executors * Cores.perExecutor(context);
    boolean allRequested = Cores.toExecutors(context, cores) <= requested();
    // The idle executors of another resource profile, which may hold GPUs, must still time out.
    boolean oneProfile = monitor.executorCountWithResourceProfile(DEFAULT_PROFILE) == executors;
    boolean keepsSmaller = hasSmaller && allRequested && oneProfile;
    stopped = keepsSmaller || pauses.hasLeaving();
  }

  /** Leaves out the initial request, which Spark withdraws only when an executor times out. */
  private int requested() {
    synchronized (manager) {
      int least = (Integer) field("minNumExecutors");
      Object target = manager.numExecutorsTargetPerResourceProfileId().apply(DEFAULT_PROFILE);
      boolean initial = (Boolean) field(INITIALIZING);
      return initial ? least : Math.max(least, (Integer) target);
    }
  }

  private Object field(String name) {
    return Reflection.get(manager, ExecutorAllocationManager.class, name);
  }
}
