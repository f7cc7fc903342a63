package io.hearthd.spark.allocation;

import io.hearthd.spark.internal.Reflection;
import io.hearthd.spark.shim.Shims;
import java.util.BitSet;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import org.apache.spark.SparkContext;
import org.apache.spark.scheduler.*;
import org.apache.spark.storage.BlockUpdatedInfo;
import org.apache.spark.storage.RDDBlockId;
import scala.Option;

/**
 * Finds out what the application would lose with each executor: see model.Keeps. A value outlasts
 * its reason by a minute, because the next job often needs the same data, and because each change
 * costs a write to the Raft log.
 */
class Keeps extends SparkListener {
  private static final long LINGER_NANOS = TimeUnit.MINUTES.toNanos(1L);

  private final SparkContext context;

  /** The IDs of the registered executors. */
  private final Set executors = new HashSet();

  /** The Contents of those that are smaller than requested. The leader replaces no others. */
  private final Map small = new HashMap();

  /** The shuffle ID of each running map stage. */
  private final Map shuffleOfStage = new HashMap();

  /** A BitSet of the shuffles that each running job writes or reads. */
  private final Map shufflesOfJob = new HashMap();

  /** The run IDs of the running streaming queries. */
  private final Set queries = new HashSet();

  /** The class of Spark Streaming's context, or null unless the application has used DStreams. */
  private Class streamingContext;

  private long streamsUntil = System.nanoTime();

  static class Contents {
    /** A BitSet of the cached partitions for each RDD ID. Local checkpoints are cached too. */
    final Map cached = new HashMap();

    final BitSet shuffles = new BitSet();

    long neededUntil = System.nanoTime();
  }

  Keeps(SparkContext context) {
    this.context = context;
  }

  public synchronized void onExecutorAdded(SparkListenerExecutorAdded event) {
    executors.add(event.executorId());
    int full = context.conf().getInt("spark.executor.cores", Integer.MAX_VALUE);
    if (event.executorInfo().totalCores() < full) {
      small.put(event.executorId(), new Contents());
    }
  }

  public synchronized void onExecutorRemoved(SparkListenerExecutorRemoved event) {
    executors.remove(event.executorId());
    small.remove(event.executorId());
  }

  public synchronized void onBlockUpdated(SparkListenerBlockUpdated event) {
    BlockUpdatedInfo update = event.blockUpdatedInfo();
    Contents contents = (Contents) small.get(update.blockManagerId().executorId());
    if (contents == null || !update.blockId().isRDD()) {
      return;
    }
    RDDBlockId block = (RDDBlockId) update.blockId();
    Integer rdd = Integer.valueOf(block.rddId());
    contents.cached.putIfAbsent(rdd, new BitSet());
    BitSet partitions = (BitSet) contents.cached.get(rdd);
    partitions.set(block.splitIndex(), update.storageLevel().isValid());
    if (partitions.isEmpty()) {
      contents.cached.remove(rdd);
    }
  }

  public synchronized void onUnpersistRDD(SparkListenerUnpersistRDD event) {
    for (Object contents : small.values()) {
      ((Contents) contents).cached.remove(Integer.valueOf(event.rddId()));
    }
  }

  public synchronized void onJobStart(SparkListenerJobStart event) {
    BitSet shuffles = new BitSet();
    for (StageInfo stage : Shims.sequences().stageInfos(event)) {
      Option shuffle = stage.shuffleDepId();
      if (shuffle.isDefined()) {
        shuffles.set(((Integer) shuffle.get()).intValue());
      }
    }
    shufflesOfJob.put(Integer.valueOf(event.jobId()), shuffles);
  }

  public synchronized void onJobEnd(SparkListenerJobEnd event) {
    renew(System.nanoTime()); // the job may have been shorter than the interval between two polls
    shufflesOfJob.remove(Integer.valueOf(event.jobId()));
  }

  public synchronized void onStageSubmitted(SparkListenerStageSubmitted event) {
    Option shuffle = event.stageInfo().shuffleDepId();
    if (shuffle.isDefined()) {
      shuffleOfStage.put(Integer.valueOf(event.stageInfo().stageId()), shuffle.get());
    }
  }

  public synchronized void onStageCompleted(SparkListenerStageCompleted event) {
    shuffleOfStage.remove(Integer.valueOf(event.stageInfo().stageId()));
  }

  public synchronized void onTaskEnd(SparkListenerTaskEnd event) {
    TaskInfo task = event.taskInfo();
    Contents contents = task == null ? null : (Contents) small.get(task.executorId());
    if (contents == null) {
      return;
    }
    Integer shuffle = (Integer) shuffleOfStage.get(Integer.valueOf(event.stageId()));
    if (shuffle != null && task.successful()) {
      contents.shuffles.set(shuffle.intValue());
    }
  }

  public synchronized void onOtherEvent(SparkListenerEvent event) {
    Object any = event; // Spark SQL and Spark Streaming may not be on the class path
    String name = any.getClass().getName();
    if (name.endsWith("StreamingQueryListener$QueryStartedEvent")) {
      queries.add(Reflection.call(any, "runId"));
    } else if (name.endsWith("StreamingQueryListener$QueryTerminatedEvent")) {
      queries.remove(Reflection.call(any, "runId"));
    } else if (streamingContext == null && name.endsWith("$WrappedStreamingListenerEvent")) {
      try {
        ClassLoader loader = any.getClass().getClassLoader();
        streamingContext =
            Class.forName("org.apache.spark.streaming.StreamingContext", true, loader);
      } catch (ClassNotFoundException e) {
        throw new IllegalStateException(e);
      }
    }
  }

  /** Returns the value for the ID of each registered executor. Call it regularly. */
  Map poll() throws ReflectiveOperationException {
    boolean hasDStreams = hasDStreams(); // it takes a lock of Spark's, so not under this one
    synchronized (this) {
      long now = System.nanoTime();
      renew(now);
      if (hasDStreams || !queries.isEmpty()) {
        streamsUntil = now + LINGER_NANOS;
      }
      Map values = new HashMap();
      for (Object id : executors) {
        Contents contents = (Contents) small.get(id);
        boolean keepsData = contents != null && contents.neededUntil - now > 0;
        values.put(id, streamsUntil - now > 0 ? "stream" : keepsData ? "data" : "");
      }
      return values;
    }
  }

  private boolean hasDStreams() throws ReflectiveOperationException {
    Class owner;
    synchronized (this) {
      owner = streamingContext;
    }
    if (owner == null) {
      return false;
    }
    Object active = owner.getMethod("getActive", new Class[0]).invoke(null, new Object[0]);
    return ((Option) active).isDefined();
  }

  /** Extends neededUntil for the executors that have something to lose now. */
  private void renew(long now) {
    BitSet needed = new BitSet();
    for (Object shuffles : shufflesOfJob.values()) {
      needed.or((BitSet) shuffles);
    }
    for (Object value : small.values()) {
      Contents contents = (Contents) value;
      if (!contents.cached.isEmpty() || contents.shuffles.intersects(needed)) {
        contents.neededUntil = now + LINGER_NANOS;
      }
    }
  }
}
