package io.hearthd.spark.allocation;

import static io.hearthd.spark.internal.Reflection.requireField;
import static io.hearthd.spark.internal.Reflection.requireMethods;

import java.util.concurrent.ConcurrentHashMap;
import org.apache.spark.ExecutorAllocationManager;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.scheduler.DAGScheduler;
import org.apache.spark.scheduler.Pool;
import org.apache.spark.scheduler.StageInfo;
import org.apache.spark.scheduler.TaskSchedulerImpl;
import org.apache.spark.scheduler.TaskSetManager;
import org.apache.spark.scheduler.cluster.CoarseGrainedSchedulerBackend;
import org.apache.spark.scheduler.cluster.StandaloneSchedulerBackend;
import org.apache.spark.scheduler.dynalloc.ExecutorMonitor;
import org.apache.spark.util.Clock;

/** Lists the internals of Spark that this package depends on. */
public final class AllocationInternals {
  private AllocationInternals() {}

  /** Throws an exception or a LinkageError if this release lacks one. It changes nothing. */
  public static void check() throws ReflectiveOperationException {
    checkFields();
    checkMethods();
    for (String name : Parallelism.SIZE_AWARE) {
      Class.forName(name, false, SparkConf.class.getClassLoader());
    }
    // A LinkageError in a listener would stop the SparkContext.
    StateKeeper.cached(0, "0", "localhost");
    StateKeeper.released(0);
    Pauses.decommissionInfo("");
  }

  private static void checkFields() throws NoSuchFieldException {
    Class<?> manager = ExecutorAllocationManager.class;
    requireField(manager, "minNumExecutors", int.class);
    requireField(manager, "maxNumExecutors", int.class);
    requireField(manager, "sustainedSchedulerBacklogTimeoutS", long.class);
    requireField(manager, IdleClock.INITIALIZING, boolean.class);
    requireField(ExecutorMonitor.class, IdleClock.CLOCK, Clock.class);
    requireField(SparkContext.class, "_conf", SparkConf.class);
    requireField(CoarseGrainedSchedulerBackend.class, "conf", SparkConf.class);
    requireField(SparkConf.class, "settings", ConcurrentHashMap.class);
  }

  private static void checkMethods() {
    requireMethods(
        DAGScheduler.class,
        "checkBarrierStageWithDynamicAllocation handleMapStageSubmitted"
            + " barrierJobIdToNumTasksCheckFailures");
    requireMethods(
        CoarseGrainedSchedulerBackend.class,
        "doKillExecutors totalCoreCount totalRegisteredExecutors"
            + " executorsPendingLossReason isExecutorActive reviveOffers");
    requireMethods(StandaloneSchedulerBackend.class, "executorDecommissioned");
    requireMethods(TaskSchedulerImpl.class, "isExecutorAlive isExecutorBusy rootPool");
    requireMethods(Pool.class, "schedulableQueue");
    requireMethods(TaskSetManager.class, "taskInfos");
    requireMethods(
        ExecutorAllocationManager.class, "executorMonitor numExecutorsTargetPerResourceProfileId");
    requireMethods(
        ExecutorMonitor.class,
        "executorCount executorCountWithResourceProfile onBlockUpdated onUnpersistRDD");
    requireMethods(StageInfo.class, "shuffleDepId");
  }
}
