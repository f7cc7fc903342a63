package io.hearthd.spark.allocation;

import io.hearthd.spark.shim.Shims;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import org.apache.spark.SparkContext;
import org.apache.spark.scheduler.SparkListener;
import org.apache.spark.scheduler.SparkListenerStageCompleted;
import org.apache.spark.scheduler.SparkListenerStageSubmitted;
import org.apache.spark.scheduler.SparkListenerTaskStart;
import org.apache.spark.storage.RDDInfo;

/**
 * Finds out whether a barrier stage runs or waits for slots. Preemption spares a running stage,
 * because Spark does not retry one that computes a job's result. A waiting stage makes no progress
 * with only some of its executors.
 */
final class Barriers extends SparkListener {
  /** A stage that gets its slots sooner than this is not worth a report. */
  private static final long BRIEF_NANOS = TimeUnit.SECONDS.toNanos(1L);

  private final SparkContext context;

  /** The IDs of the submitted barrier stages. */
  private final Set<Integer> submitted = ConcurrentHashMap.newKeySet();

  /** Those whose tasks have started. A stage that waits for slots has nothing to lose. */
  private final Set<Integer> running = ConcurrentHashMap.newKeySet();

  // Only the caller of isWaiting uses these. The times are from System.nanoTime.
  private String failedChecks = "";
  private long lastFailedCheck;
  private long lastNotWaiting = System.nanoTime();

  Barriers(SparkContext context) {
    this.context = context;
  }

  @Override
  public void onStageSubmitted(SparkListenerStageSubmitted event) {
    RDDInfo last = Shims.sequences().rddInfos(event.stageInfo()).get(0);
    if (last.isBarrier()) { // an RDD inherits it within its stage
      submitted.add(event.stageInfo().stageId());
    }
  }

  @Override
  public void onTaskStart(SparkListenerTaskStart event) {
    int stage = event.stageId();
    if (submitted.contains(stage)) {
      running.add(stage);
    }
  }

  @Override
  public void onStageCompleted(SparkListenerStageCompleted event) {
    int stage = event.stageInfo().stageId();
    submitted.remove(stage);
    running.remove(stage);
  }

  boolean isRunning() {
    return !running.isEmpty();
  }

  /** Call it regularly, and from one thread. */
  boolean isWaiting() {
    long now = System.nanoTime();
    boolean waits =
        failsSlotCheck(now) || BarrierGate.awaitsCores || !running.containsAll(submitted);
    if (!waits) {
      lastNotWaiting = now;
    }
    return now - lastNotWaiting > BRIEF_NANOS;
  }

  /**
   * Spark submits a job with too few slots again and again, and counts the failures. It can leave
   * the count of an abandoned job behind, so only counts that still grow show a waiting stage.
   */
  private boolean failsSlotCheck(long now) {
    Map<?, ?> counts = context.dagScheduler().barrierJobIdToNumTasksCheckFailures();
    String latest = counts.toString();
    if (!latest.equals(failedChecks)) {
      failedChecks = latest;
      lastFailedCheck = now;
    }
    if (counts.isEmpty()) {
      return false;
    }
    long interval = context.conf().getTimeAsSeconds(BarrierGate.CHECK + "interval", "15s");
    return now - lastFailedCheck < TimeUnit.SECONDS.toNanos(2 * interval + 1);
  }
}
