package io.hearthd.spark.allocation;

import io.hearthd.spark.shim.Shims;
import java.util.HashMap;
import java.util.Map;
import org.apache.spark.scheduler.SparkListener;
import org.apache.spark.scheduler.SparkListenerBlockUpdated;
import org.apache.spark.scheduler.SparkListenerEvent;
import org.apache.spark.scheduler.SparkListenerStageCompleted;
import org.apache.spark.scheduler.SparkListenerStageSubmitted;
import org.apache.spark.scheduler.SparkListenerTaskEnd;
import org.apache.spark.scheduler.SparkListenerUnpersistRDD;
import org.apache.spark.scheduler.StageInfo;
import org.apache.spark.scheduler.TaskInfo;
import org.apache.spark.scheduler.dynalloc.ExecutorMonitor;
import org.apache.spark.sql.streaming.StreamingQueryListener.QueryTerminatedEvent;
import org.apache.spark.storage.BlockManagerId;
import org.apache.spark.storage.BlockManagerId$;
import org.apache.spark.storage.BlockUpdatedInfo;
import org.apache.spark.storage.RDDBlockId;
import org.apache.spark.storage.StorageLevel;
import scala.Option;

/**
 * Dynamic allocation would release an executor that waits over a minute for the next batch, and its
 * successor would have to load the state from the checkpoint. But it keeps executors with cached
 * blocks. So this listener reports one for each executor that ran a query's latest stateful stage,
 * until the query terminates.
 *
 * <p>It shares the thread of Spark's management queue with the monitor.
 */
final class StateKeeper extends SparkListener {
  private final ExecutorMonitor monitor;

  /** The query ID of each running stateful stage. */
  private final Map<Integer, String> queryOfStage = new HashMap<>();

  /** The latest completed stateful stage of each query. */
  private final Map<String, Integer> stageOfQuery = new HashMap<>();

  StateKeeper(ExecutorMonitor monitor) {
    this.monitor = monitor;
  }

  @Override
  public void onStageSubmitted(SparkListenerStageSubmitted event) {
    String query =
        event.properties() == null ? null : event.properties().getProperty("sql.streaming.queryId");
    if (query != null && isStateful(event.stageInfo())) {
      queryOfStage.put(event.stageInfo().stageId(), query);
    }
  }

  private static boolean isStateful(StageInfo stage) {
    return Shims.sequences().rddInfos(stage).toString().contains("StateStore");
  }

  @Override
  public void onTaskEnd(SparkListenerTaskEnd event) {
    if (!queryOfStage.containsKey(event.stageId())) {
      return;
    }
    TaskInfo task = event.taskInfo();
    monitor.onBlockUpdated(cached(event.stageId(), task.executorId(), task.host()));
  }

  /** Returns the event that says that an executor holds the state of a stage. */
  static SparkListenerBlockUpdated cached(int stage, String executorId, String host) {
    BlockManagerId executor = BlockManagerId$.MODULE$.apply(executorId, host, 1, Option.empty());
    RDDBlockId block = new RDDBlockId(rddOf(stage), 0);
    return new SparkListenerBlockUpdated(
        new BlockUpdatedInfo(executor, block, StorageLevel.MEMORY_ONLY(), 0L, 0L));
  }

  /** Returns the event that undoes those of cached. */
  static SparkListenerUnpersistRDD released(int stage) {
    return new SparkListenerUnpersistRDD(rddOf(stage));
  }

  @Override
  public void onStageCompleted(SparkListenerStageCompleted event) {
    Integer stage = event.stageInfo().stageId();
    String query = queryOfStage.remove(stage);
    if (query == null) {
      return;
    }
    Integer previous = stageOfQuery.put(query, stage);
    if (!stage.equals(previous)) { // a retried stage completes twice
      release(previous);
    }
  }

  @Override
  public void onOtherEvent(SparkListenerEvent event) {
    // Unlike instanceof, a name loads no class of Spark SQL.
    if (!event.getClass().getName().endsWith("StreamingQueryListener$QueryTerminatedEvent")) {
      return;
    }
    String query = String.valueOf(((QueryTerminatedEvent) event).id());
    release(stageOfQuery.remove(query));
    queryOfStage.values().removeIf(query::equals);
  }

  private void release(Integer stage) {
    if (stage != null) {
      monitor.onUnpersistRDD(released(stage));
    }
  }

  /** Returns an ID that no real RDD has. */
  private static int rddOf(int stage) {
    return -1 - stage;
  }
}
