package io.hearthd.spark.connect;

import io.hearthd.spark.internal.Reflection;
import java.io.IOException;
import java.io.InputStream;
import java.io.Serializable;
import java.lang.reflect.Method;
import java.nio.ByteBuffer;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Deque;
import java.util.Iterator;
import java.util.List;
import java.util.stream.IntStream;
import org.apache.spark.SparkEnv;
import org.apache.spark.TaskContext;
import org.apache.spark.api.java.JavaRDD;
import org.apache.spark.api.java.JavaSparkContext;
import org.apache.spark.api.java.function.FlatMapFunction;
import org.apache.spark.broadcast.Broadcast;
import org.apache.spark.network.BlockTransferService;
import org.apache.spark.network.buffer.ManagedBuffer;
import org.apache.spark.network.buffer.NioManagedBuffer;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.plans.logical.CommandResult;
import org.apache.spark.sql.catalyst.plans.logical.LeafNode;
import org.apache.spark.sql.catalyst.plans.logical.LocalRelation;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.Offset;
import org.apache.spark.sql.catalyst.plans.logical.Project;
import org.apache.spark.sql.classic.Dataset;
import org.apache.spark.sql.execution.QueryExecution;
import org.apache.spark.storage.BlockId;
import org.apache.spark.storage.BlockManager;
import org.apache.spark.storage.BlockManagerId;
import org.apache.spark.storage.BroadcastBlockId;
import org.apache.spark.storage.StorageLevel;
import scala.Option;
import scala.reflect.ClassTag$;

/**
 * Fetches the rows of a query in order, in constant memory. Spark Connect would keep all that a
 * slow client has not read yet. toLocalIterator keeps a whole partition, and runs one task at a
 * time.
 *
 * <p>One job computes a wave of partitions. Its tasks return their first batches, and upload the
 * others to the server's disk. A slow client thus needs no executor to stay alive, and a task that
 * fails halfway has sent the client nothing.
 */
final class ResultBatches implements AutoCloseable {
  /** Up to this LIMIT, collect is faster, because it stops scanning once it has enough rows. */
  private static final int FEW_ROWS = 10000;

  private static final int FIRST_WAVE = 16;

  /** Spark's default size of a file's partition. */
  private static final double PARTITION_BYTES = 128 << 20;

  /** What the tasks of a wave may return together, and so keep in the server's heap. */
  private static final long WAVE_HEAP_BYTES = 16 << 20;

  /** Waves grow until they are likely to take this much of the server's disk. */
  private static final long WAVE_DISK_BYTES = 2L << 30;

  /** Runs in the executors. */
  interface Format extends Serializable {
    /** Encodes at least one of the rows. */
    byte[] nextBatch(Iterator<InternalRow> rows) throws IOException;
  }

  private final JavaRDD<InternalRow> rows;
  private final Format format;
  private final BlockManager server = SparkEnv.get().blockManager();

  /** Destroying a broadcast removes all blocks with its ID, also those of failed tasks. */
  private final Broadcast<String> owner;

  /** The unread batches of the last wave, as Render returns them. */
  private final Deque<Object> fetched = new ArrayDeque<>();

  private int nextPartition;
  private int waveSize;

  /** Runs all stages of an adaptive query but the last. Call it within a SQL execution. */
  ResultBatches(QueryExecution query, Format format) {
    this.format = format;
    rows = rowsOf(query);
    waveSize = isLargeTable(query.optimizedPlan()) ? 1 : FIRST_WAVE;
    owner = JavaSparkContext.fromSparkContext(rows.context()).broadcast("");
  }

  /** Reports whether a result should be collected instead. */
  static boolean isSmall(QueryExecution query) {
    LogicalPlan plan = query.optimizedPlan();
    Option<Object> maxRows = plan.maxRows();
    boolean hasFewRows = maxRows.isDefined() && (Long) maxRows.get() <= FEW_ROWS;
    return hasFewRows || plan instanceof LocalRelation || plan instanceof CommandResult;
  }

  /** A client that browses a table wants the first page soon, and may never read another. */
  private static boolean isLargeTable(LogicalPlan plan) {
    LogicalPlan source = plan instanceof Project project ? project.child() : plan;
    return source instanceof LeafNode && source.stats().sizeInBytes().toDouble() > PARTITION_BYTES;
  }

  /**
   * Outside of collect, Spark applies a last OFFSET after a shuffle, which loses the order of ORDER
   * BY and so skips the wrong rows.
   */
  private static JavaRDD<InternalRow> rowsOf(QueryExecution query) {
    if (query.optimizedPlan() instanceof Offset offset) {
      int skipped = (Integer) offset.offsetExpr().eval(null);
      Dataset<?> all = Dataset.ofRows(query.sparkSession(), offset.child());
      return rowsOf(all.queryExecution()).zipWithIndex().filter(row -> row._2() >= skipped).keys();
    }
    return query.toRdd().toJavaRDD();
  }

  /** Reports whether next will run a job. */
  boolean needsJob() {
    return fetched.isEmpty() && nextPartition < rows.getNumPartitions();
  }

  /**
   * Returns the next batch, or null after the last one. If needsJob, call it within a SQL
   * execution, which gives the tasks the session's properties.
   */
  byte[] next() throws IOException {
    while (needsJob()) {
      runWave();
    }
    Object batch = fetched.poll();
    return batch instanceof String block ? take(BlockId.apply(block)) : (byte[]) batch;
  }

  private void runWave() {
    int end = Math.min(nextPartition + waveSize, rows.getNumPartitions());
    int[] partitions = IntStream.range(nextPartition, end).toArray();
    long share = WAVE_HEAP_BYTES / partitions.length;
    Render render = new Render(format, share, server.blockManagerId(), owner.id());
    long largest = 1;
    for (List<Object> batches : rows.mapPartitions(render).collectPartitions(partitions)) {
      fetched.addAll(batches);
      largest = Math.max(largest, batches.stream().mapToLong(this::sizeOf).sum());
    }
    nextPartition = end;
    waveSize = (int) Math.max(1L, Math.min(4L * partitions.length, WAVE_DISK_BYTES / largest));
  }

  private long sizeOf(Object batch) {
    return batch instanceof String block
        ? server.getStatus(BlockId.apply(block)).get().diskSize()
        : ((byte[]) batch).length;
  }

  /** Reads and removes a block. */
  private byte[] take(BlockId block) throws IOException {
    ManagedBuffer buffer = server.getLocalBlockData(block);
    try (InputStream in = buffer.createInputStream()) {
      return in.readAllBytes();
    } finally {
      buffer.release();
      server.removeBlock(block, true);
    }
  }

  /** Removes the unread batches from the server's disk. Any thread may call it, once. */
  @Override
  public void close() {
    owner.destroy();
  }

  /**
   * Returns the first batches of a partition, up to maxBytes, and then the names of the blocks that
   * hold the others. Kryo needs no registration for either type.
   */
  private record Render(Format format, long maxBytes, BlockManagerId server, long broadcastId)
      implements FlatMapFunction<Iterator<InternalRow>, Object> {
    @Override
    public Iterator<Object> call(Iterator<InternalRow> rows) throws IOException {
      List<Object> batches = new ArrayList<>();
      long bytes = 0;
      while (rows.hasNext()) {
        byte[] data = format.nextBatch(rows);
        bytes += data.length;
        batches.add(bytes <= maxBytes ? data : upload(data, batches.size()));
      }
      return batches.iterator();
    }

    private String upload(byte[] data, int index) throws IOException {
      String name = "rows_" + TaskContext.get().taskAttemptId() + "_" + index;
      BlockId block = new BroadcastBlockId(broadcastId, name);
      Object[] arguments = {
        server.host(),
        server.port(),
        server.executorId(),
        block,
        new NioManagedBuffer(ByteBuffer.wrap(data)),
        StorageLevel.DISK_ONLY(),
        ClassTag$.MODULE$.Any()
      };
      // Spark 4.3 has more parameters, which keep their default values.
      BlockTransferService service = SparkEnv.get().blockManager().blockTransferService();
      Method upload = Reflection.method(BlockTransferService.class, "uploadBlockSync");
      Object[] all = Arrays.copyOf(arguments, upload.getParameterCount());
      for (int i = arguments.length; i < all.length; i++) {
        all[i] = Reflection.call(service, upload.getName() + "$default$" + (i + 1));
      }
      try {
        upload.invoke(service, all);
      } catch (ReflectiveOperationException e) {
        throw new IOException("cannot store a part of the result on the server's disk", e);
      }
      return block.name();
    }
  }
}
