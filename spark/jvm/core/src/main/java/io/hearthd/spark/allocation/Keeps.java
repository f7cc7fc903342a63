package io.hearthd.spark.allocation;

import io.hearthd.spark.shim.Shims;
import java.util.BitSet;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.TimeUnit;
import org.apache.spark.SparkContext;
import org.apache.spark.scheduler.SparkListener;
import org.apache.spark.scheduler.SparkListenerBlockUpdated;
import org.apache.spark.scheduler.SparkListenerEvent;
import org.apache.spark.scheduler.SparkListenerExecutorAdded;
import org.apache.spark.scheduler.SparkListenerExecutorRemoved;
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
import org.apache.spark.storage.BlockUpdatedInfo;
import org.apache.spark.storage.RDDBlockId;
import scala.Option;

/**
 * Finds out what the application would lose with each executor: see model.Keeps. A value outlasts
 * its reason by a minute, because the next job often needs the same data, and because each change
 * costs a write to the Raft log.
 */
final class Keeps extends SparkListener {
  private static final long LINGER_NANOS = TimeUnit.MINUTES.toNanos(1L);

  private final SparkContext context;

  /** The IDs of the registered executors. */
  private final Set<String> executors = new HashSet<>();

  /** The Contents of those that are smaller than requested. The leader replaces no others. */
  private final Map<String, Contents> small = new HashMap<>();

  /** The shuffle ID of each running map stage. */
  private final Map<Integer, Integer> shuffleOfStage = new HashMap<>();

  /** The shuffles that each running job writes or reads. */
  private final Map<Integer, BitSet> shufflesOfJob = new HashMap<>();

  /** The run IDs of the running streaming queries. */
  private final Set<UUID> queries = new HashSet<>();

  /** The class of Spark Streaming's context, or null unless the application has used DStreams. */
  private Class<?> streamingContext;

  private long streamsUntil = System.nanoTime();

  private static final class Contents {
    /** The cached partitions for each RDD ID. Local checkpoints are cached too. */
    final Map<Integer, BitSet> cached = new HashMap<>();

    final BitSet shuffles = new BitSet();

    long neededUntil = System.nanoTime();
  }

  Keeps(SparkContext context) {
    this.context = context;
  }

  @Override
  public synchronized void onExecutorAdded(SparkListenerExecutorAdded event) {
    executors.add(event.executorId());
    int full = context.conf().getInt("spark.executor.cores", Integer.MAX_VALUE);
    if (event.executorInfo().totalCores() < full) {
      small.put(event.executorId(), new Contents());
    }
  }

  @Override
  public synchronized void onExecutorRemoved(SparkListenerExecutorRemoved event) {
    executors.remove(event.executorId());
    small.remove(event.executorId());
  }

  @Override
  public synchronized void onBlockUpdated(SparkListenerBlockUpdated event) {
    BlockUpdatedInfo update = event.blockUpdatedInfo();
    Contents contents = small.get(update.blockManagerId().executorId());
    if (contents == null || !update.blockId().isRDD()) {
      return;
    }
    RDDBlockId block = (RDDBlockId) update.blockId();
    BitSet partitions = contents.cached.computeIfAbsent(block.rddId(), rdd -> new BitSet());
    partitions.set(block.splitIndex(), update.storageLevel().isValid());
    if (partitions.isEmpty()) {
      contents.cached.remove(block.rddId());
    }
  }

  @Override
  public synchronized void onUnpersistRDD(SparkListenerUnpersistRDD event) {
    for (Contents contents : small.values()) {
      contents.cached.remove(event.rddId());
    }
  }

  @Override
  public synchronized void onJobStart(SparkListenerJobStart event) {
    BitSet shuffles = new BitSet();
    for (StageInfo stage : Shims.sequences().stageInfos(event)) {
      Option<Object> shuffle = stage.shuffleDepId();
      if (shuffle.isDefined()) {
        shuffles.set((Integer) shuffle.get());
      }
    }
    shufflesOfJob.put(event.jobId(), shuffles);
  }

  @Override
  public synchronized void onJobEnd(SparkListenerJobEnd event) {
    renew(System.nanoTime()); // the job may have been shorter than the interval between two polls
    shufflesOfJob.remove(event.jobId());
  }

  @Override
  public synchronized void onStageSubmitted(SparkListenerStageSubmitted event) {
    Option<Object> shuffle = event.stageInfo().shuffleDepId();
    if (shuffle.isDefined()) {
      shuffleOfStage.put(event.stageInfo().stageId(), (Integer) shuffle.get());
    }
  }

  @Override
  public synchronized void onStageCompleted(SparkListenerStageCompleted event) {
    shuffleOfStage.remove(event.stageInfo().stageId());
  }

  @Override
  public synchronized void onTaskEnd(SparkListenerTaskEnd event) {
    TaskInfo task = event.taskInfo();
    Contents contents = task == null ? null : small.get(task.executorId());
    if (contents == null) {
      return;
    }
    Integer shuffle = shuffleOfStage.get(event.stageId());
    if (shuffle != null && task.successful()) {
      contents.shuffles.set(shuffle);
    }
  }

  @Override
  public synchronized void onOtherEvent(SparkListenerEvent event) {
    // Unlike instanceof, a name loads no class of Spark SQL or Spark Streaming.
    String name = event.getClass().getName();
    if (name.endsWith("StreamingQueryListener$QueryStartedEvent")) {
      queries.add(((QueryStartedEvent) event).runId());
    } else if (name.endsWith("StreamingQueryListener$QueryTerminatedEvent")) {
      queries.remove(((QueryTerminatedEvent) event).runId());
    } else if (streamingContext == null && name.endsWith("$WrappedStreamingListenerEvent")) {
      try {
        ClassLoader loader = event.getClass().getClassLoader();
        streamingContext =
            Class.forName("org.apache.spark.streaming.StreamingContext", true, loader);
      } catch (ClassNotFoundException e) {
        throw new IllegalStateException(e);
      }
    }
  }

  /** Returns the value for the ID of each registered executor. Call it regularly. */
  Map<String, String> poll() throws ReflectiveOperationException {
    boolean hasDStreams = hasDStreams(); // it takes a lock of Spark's, so not under this one
    synchronized (this) {
      long now = System.nanoTime();
      renew(now);
      if (hasDStreams || !queries.isEmpty()) {
        streamsUntil = now + LINGER_NANOS;
      }
      Map<String, String> values = new HashMap<>();
      for (String id : executors) {
        Contents contents = small.get(id);
        boolean keepsData = contents != null && contents.neededUntil - now > 0;
        values.put(id, streamsUntil - now > 0 ? "stream" : keepsData ? "data" : "");
      }
      return values;
    }
  }

  private boolean hasDStreams() throws ReflectiveOperationException {
    Class<?> owner;
    synchronized (this) {
      owner = streamingContext;
    }
    if (owner == null) {
      return false;
    }
    Object active = owner.getMethod("getActive").invoke(null);
    return ((Option<?>) active).isDefined();
  }

  /** Extends neededUntil for the executors that have something to lose now. */
  private void renew(long now) {
    BitSet needed = new BitSet();
    shufflesOfJob.values().forEach(needed::or);
    for (Contents contents : small.values()) {
      if (!contents.cached.isEmpty() || contents.shuffles.intersects(needed)) {
        contents.neededUntil = now + LINGER_NANOS;
      }
    }
  }
}
