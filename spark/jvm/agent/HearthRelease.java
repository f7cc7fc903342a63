import java.util.Arrays;
import org.apache.spark.ExecutorAllocationManager;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.scheduler.DAGScheduler;
import org.apache.spark.scheduler.Pool;
import org.apache.spark.scheduler.SparkListenerJobStart;
import org.apache.spark.scheduler.StageInfo;
import org.apache.spark.scheduler.TaskSchedulerImpl;
import org.apache.spark.scheduler.TaskSetManager;
import org.apache.spark.scheduler.cluster.CoarseGrainedSchedulerBackend;
import org.apache.spark.scheduler.cluster.StandaloneSchedulerBackend;
import org.apache.spark.scheduler.dynalloc.ExecutorMonitor;
import org.apache.spark.util.Clock;

/**
 * Decides whether HearthAllocation may change this release of Spark. A private field can keep its
 * name and change its meaning, so the series must be one that Hearth is tested with. A patch
 * release or a vendor's build can differ too, so it must also have the internals in use.
 */
public class HearthRelease {
  private static final String[] TESTED_SERIES = {"3.4", "3.5", "4.0", "4.1", "4.2", "4.3"};

  /** Returns why the plugin must leave Spark alone, or null. It changes nothing. */
  public static String problem() {
    String version = org.apache.spark.package$.MODULE$.SPARK_VERSION();
    String series = version.replaceFirst("^(\\d+\\.\\d+).*", "$1");
    if (!Arrays.asList((Object[]) TESTED_SERIES).contains(series)) {
      return "this version of Hearth has not been tested with Spark " + version;
    }
    try {
      checkFields();
      checkMethods();
      for (String name : HearthParallelism.SIZE_AWARE) {
        Class.forName(name, false, SparkConf.class.getClassLoader());
      }
      // A LinkageError in a listener would stop the SparkContext.
      HearthStateKeeper.cached(0, "0", "localhost");
      HearthStateKeeper.released(0);
      HearthPauses.decommissionInfo("");
      return null;
    } catch (Throwable e) {
      return "Spark " + version + " differs from the tested builds (" + e + ")";
    }
  }

  private static void checkFields() throws NoSuchFieldException {
    Class manager = ExecutorAllocationManager.class;
    requireField(manager, "minNumExecutors", int.class);
    requireField(manager, "maxNumExecutors", int.class);
    requireField(manager, "sustainedSchedulerBacklogTimeoutS", long.class);
    requireField(manager, HearthIdleClock.INITIALIZING, boolean.class);
    requireField(ExecutorMonitor.class, HearthIdleClock.CLOCK, Clock.class);
    requireField(SparkContext.class, "_conf", SparkConf.class);
    requireField(CoarseGrainedSchedulerBackend.class, "conf", SparkConf.class);
    requireField(SparkConf.class, "settings", java.util.concurrent.ConcurrentHashMap.class);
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
    requireMethods(SparkListenerJobStart.class, "stageInfos");
    requireMethods(
        ExecutorAllocationManager.class, "executorMonitor numExecutorsTargetPerResourceProfileId");
    requireMethods(
        ExecutorMonitor.class,
        "executorCount executorCountWithResourceProfile onBlockUpdated onUnpersistRDD");
    requireMethods(StageInfo.class, "rddInfos shuffleDepId");
  }

  private static void requireField(Class owner, String name, Class type)
      throws NoSuchFieldException {
    if (owner.getDeclaredField(name).getType() != type) {
      throw new NoSuchFieldException(name + " of type " + type.getName());
    }
  }

  /** Spaces separate the names. */
  private static void requireMethods(Class owner, String names) {
    for (String name : names.split(" ")) {
      HearthReflection.method(owner, name);
    }
  }
}
