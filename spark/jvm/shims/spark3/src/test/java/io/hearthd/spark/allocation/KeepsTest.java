package io.hearthd.spark.allocation;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.hearthd.spark.internal.Reflection;
import java.util.Map;
import java.util.Properties;
import java.util.TreeMap;
import java.util.UUID;
import org.apache.spark.TaskState;
import org.apache.spark.scheduler.SparkListenerJobEnd;
import org.apache.spark.scheduler.SparkListenerJobStart;
import org.apache.spark.scheduler.SparkListenerStageCompleted;
import org.apache.spark.scheduler.SparkListenerStageSubmitted;
import org.apache.spark.scheduler.SparkListenerTaskEnd;
import org.apache.spark.scheduler.SparkListenerUnpersistRDD;
import org.apache.spark.scheduler.StageInfo;
import org.apache.spark.scheduler.TaskInfo;
import org.apache.spark.sql.streaming.StreamingQueryListener.QueryStartedEvent;
import org.apache.spark.sql.streaming.StreamingQueryListener.QueryTerminatedEvent;
import org.apache.spark.storage.BroadcastBlockId;
import org.apache.spark.storage.RDDBlockId;
import org.apache.spark.storage.StorageLevel;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import scala.Enumeration;
import scala.Option;

/** The executors 0 and 1 are small, and 2 has the full size. */
class KeepsTest {
  private static final String NOTHING = "{0=, 1=, 2=}";
  private static final String DATA_ON_0 = "{0=data, 1=, 2=}";
  private static final String STREAM = "{0=stream, 1=stream, 2=stream}";

  private final FakeSpark spark = new FakeSpark();
  private final Keeps keeps = new Keeps(spark.context);
  private final StageInfo mapStage = FakeSpark.stage(0, 7, false);
  private final StageInfo resultStage = FakeSpark.stage(1, null, false);

  @BeforeEach
  void startExecutors() {
    spark.listeners.add(keeps);
    spark.addExecutor("0", 1);
    spark.addExecutor("1", FakeSpark.FULL_CORES - 1);
    spark.addExecutor("2", FakeSpark.FULL_CORES);
  }

  @Test
  void onlyRegisteredExecutorsHaveAValue() throws Exception {
    assertEquals(NOTHING, poll());
    cache("0", 0);
    spark.removeExecutor("0");
    assertEquals("{1=, 2=}", poll());
  }

  @Test
  void onlyCachedPartitionsOfSmallExecutorsAreData() throws Exception {
    cache("0", 0);
    cache("2", 1);
    spark.updateBlock("1", new BroadcastBlockId(0L, ""), StorageLevel.MEMORY_ONLY());
    assertEquals(DATA_ON_0, poll());
  }

  @Test
  void dataLastsUntilTheLastPartitionIsDropped() throws Exception {
    cache("0", 0);
    cache("0", 1);
    spark.updateBlock("0", new RDDBlockId(3, 0), StorageLevel.NONE());
    assertEquals(DATA_ON_0, pollAfter(61));
    spark.updateBlock("0", new RDDBlockId(3, 1), StorageLevel.NONE());
    assertEquals(NOTHING, pollAfter(61));
  }

  @Test
  void dataOutlastsUnpersistByAMinute() throws Exception {
    cache("0", 0);
    assertEquals(DATA_ON_0, poll());
    keeps.onUnpersistRDD(new SparkListenerUnpersistRDD(3));
    assertEquals(DATA_ON_0, pollAfter(30));
    assertEquals(NOTHING, pollAfter(31));
  }

  @Test
  void shuffleOutputIsDataWhileAJobNeedsIt() throws Exception {
    startJob(0, mapStage, resultStage);
    runMapStage();
    assertEquals(DATA_ON_0, pollAfter(61));
    keeps.onJobEnd(new SparkListenerJobEnd(0, 0L, null));
    startJob(1, FakeSpark.stage(2, 8, false));
    assertEquals(NOTHING, pollAfter(61));
    startJob(2, mapStage, resultStage); // Spark lists the map stage, and skips it
    assertEquals(DATA_ON_0, poll());
  }

  @Test
  void jobBetweenTwoPollsCounts() throws Exception {
    startJob(0, mapStage, resultStage);
    runMapStage();
    keeps.onJobEnd(new SparkListenerJobEnd(0, 0L, null));
    assertEquals(DATA_ON_0, poll());
  }

  @Test
  void resultTaskLeavesNoData() throws Exception {
    startJob(0, mapStage, resultStage);
    keeps.onStageSubmitted(new SparkListenerStageSubmitted(mapStage, new Properties()));
    keeps.onStageSubmitted(new SparkListenerStageSubmitted(resultStage, new Properties()));
    endTask(resultStage, "0", TaskState.FINISHED());
    assertEquals(NOTHING, poll());
  }

  @Test
  void streamOutlastsItsLastQueryByAMinute() throws Exception {
    UUID id = new UUID(0L, 0L);
    UUID first = new UUID(0L, 1L);
    UUID second = new UUID(0L, 2L);
    cache("0", 0);
    keeps.onOtherEvent(new QueryStartedEvent(id, first, "query", ""));
    keeps.onOtherEvent(new QueryStartedEvent(id, second, "query", ""));
    keeps.onOtherEvent(new QueryTerminatedEvent(id, first, Option.empty(), Option.empty()));
    assertEquals(STREAM, pollAfter(61));
    keeps.onOtherEvent(new QueryTerminatedEvent(id, second, Option.empty(), Option.empty()));
    assertEquals(STREAM, pollAfter(30));
    assertEquals(DATA_ON_0, pollAfter(31));
  }

  private void cache(String executor, int partition) {
    spark.updateBlock(executor, new RDDBlockId(3, partition), StorageLevel.MEMORY_ONLY());
  }

  private void startJob(int id, StageInfo... stages) {
    keeps.onJobStart(new SparkListenerJobStart(id, 0L, FakeSpark.seq(stages), new Properties()));
  }

  /** Its task fails on executor 1, and succeeds on executor 0. */
  private void runMapStage() {
    keeps.onStageSubmitted(new SparkListenerStageSubmitted(mapStage, new Properties()));
    endTask(mapStage, "1", TaskState.FAILED());
    endTask(mapStage, "0", TaskState.FINISHED());
    keeps.onStageCompleted(new SparkListenerStageCompleted(mapStage));
  }

  private void endTask(StageInfo stage, String executor, Enumeration.Value state) {
    TaskInfo task = FakeSpark.task(executor);
    task.markFinished(state, 1L);
    keeps.onTaskEnd(new SparkListenerTaskEnd(stage.stageId(), 0, "", null, task, null, null));
  }

  private String poll() throws ReflectiveOperationException {
    return new TreeMap<>(keeps.poll()).toString();
  }

  private String pollAfter(long seconds) throws ReflectiveOperationException {
    FakeSpark.age(keeps, "streamsUntil", seconds);
    for (Object contents : ((Map<?, ?>) Reflection.get(keeps, Keeps.class, "small")).values()) {
      FakeSpark.age(contents, "neededUntil", seconds);
    }
    return poll();
  }
}
