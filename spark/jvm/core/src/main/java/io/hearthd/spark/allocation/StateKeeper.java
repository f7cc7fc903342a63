package io.hearthd.spark.allocation;

import io.hearthd.spark.internal.Reflection;
import io.hearthd.spark.shim.Shims;
import java.util.Collections;
import java.util.HashMap;
import java.util.Map;
import org.apache.spark.scheduler.*;
import org.apache.spark.scheduler.dynalloc.ExecutorMonitor;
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
class StateKeeper extends SparkListener {
  final ExecutorMonitor monitor;

  /** The query ID of each running stateful stage. */
  final Map queryOfStage = new HashMap();

  /** The latest completed stateful stage of each query. */
  final Map stageOfQuery = new HashMap();

  StateKeeper(ExecutorMonitor monitor) {
    this.monitor = monitor;
  }

  public void onStageSubmitted(SparkListenerStageSubmitted event) {
    String query =
        event.properties() == null ? null : event.properties().getProperty("sql.streaming.queryId");
    if (query != null && isStateful(event.stageInfo())) {
      queryOfStage.put(Integer.valueOf(event.stageInfo().stageId()), query);
    }
  }

  static boolean isStateful(StageInfo stage) {
    return Shims.sequences().rddInfos(stage).toString().contains("StateStore");
  }

  public void onTaskEnd(SparkListenerTaskEnd event) {
    if (!queryOfStage.containsKey(Integer.valueOf(event.stageId()))) {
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

  public void onStageCompleted(SparkListenerStageCompleted event) {
    Integer stage = Integer.valueOf(event.stageInfo().stageId());
    Object query = queryOfStage.remove(stage);
    if (query == null) {
      return;
    }
    Object previous = stageOfQuery.put(query, stage);
    if (!stage.equals(previous)) { // a retried stage completes twice
      release(previous);
    }
  }

  public void onOtherEvent(SparkListenerEvent event) {
    Object any = event; // Spark SQL may not be on the class path
    if (!any.getClass().getName().endsWith("StreamingQueryListener$QueryTerminatedEvent")) {
      return;
    }
    String query = String.valueOf(Reflection.call(any, "id"));
    release(stageOfQuery.remove(query));
    queryOfStage.values().removeAll(Collections.singleton(query));
  }

  void release(Object stage) {
    if (stage != null) {
      monitor.onUnpersistRDD(released(((Integer) stage).intValue()));
    }
  }

  /** Returns an ID that no real RDD has. */
  static int rddOf(int stage) {
    return -1 - stage;
  }
}
