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
import org.apache.spark.sql.catalyst.expressions.UnsafeRow;
import org.apache.spark.sql.catalyst.plans.logical.CommandResult;
import org.apache.spark.sql.catalyst.plans.logical.GlobalLimit;
import org.apache.spark.sql.catalyst.plans.logical.LeafNode;
import org.apache.spark.sql.catalyst.plans.logical.LocalRelation;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.Offset;
import org.apache.spark.sql.catalyst.plans.logical.Project;
import org.apache.spark.sql.catalyst.plans.logical.WithCTE;
import org.apache.spark.sql.classic.Dataset;
import org.apache.spark.sql.execution.CollectLimitExec;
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
  /** Results of up to this many rows are collected, which is faster. */
  private static final int FEW_ROWS = 100;

  /** The same for rows without strings or other values that can have any size. */
  private static final int FEW_NARROW_ROWS = 10000;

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

  /** The rows that a LIMIT still allows. */
  private long remaining = Long.MAX_VALUE;

  /** Runs all stages of an adaptive query but the last. Call it within a SQL execution. */
  ResultBatches(QueryExecution query, Format format) {
    this.format = format;
    LogicalPlan unlimited = withoutGlobalLimit(query);
    if (unlimited == null) {
      rows = rowsOf(query);
      waveSize = isLargeTable(query.optimizedPlan()) ? 1 : FIRST_WAVE;
    } else {
      rows = Dataset.ofRows(query.sparkSession(), unlimited).queryExecution().toRdd().toJavaRDD();
      remaining = ((CollectLimitExec) query.sparkPlan()).limit();
      waveSize = 1;
    }
    owner = JavaSparkContext.fromSparkContext(rows.context()).broadcast("");
  }

  /** Reports whether a result should be collected instead. */
  static boolean isSmall(QueryExecution query) {
    LogicalPlan plan = query.optimizedPlan();
    Option<Object> maxRows = plan.maxRows();
    boolean isNarrow =
        Arrays.stream(plan.schema().fields()).allMatch(f -> UnsafeRow.isFixedLength(f.dataType()));
    boolean hasFewRows =
        maxRows.isDefined() && (Long) maxRows.get() <= (isNarrow ? FEW_NARROW_ROWS : FEW_ROWS);
    if (hasFewRows || plan instanceof LocalRelation || plan instanceof CommandResult) {
      return true;
    }
    boolean isLimited = query.sparkPlan() instanceof CollectLimitExec last && last.limit() >= 0;
    return isLimited && withoutGlobalLimit(query) == null;
  }

  /**
   * Outside of collect, Spark applies a last LIMIT after it has read and shuffled all partitions,
   * which loses their order. So the waves apply it instead. Returns null unless the query ends with
   * such a LIMIT, and with no OFFSET.
   */
  private static LogicalPlan withoutGlobalLimit(QueryExecution query) {
    boolean isPlain =
        query.sparkPlan() instanceof CollectLimitExec last
            && last.limit() >= 0
            && last.offset() == 0;
    LogicalPlan plan = query.analyzed();
    LogicalPlan body = plan instanceof WithCTE with ? with.plan() : plan;
    if (isPlain && body instanceof GlobalLimit limit) {
      return plan instanceof WithCTE with ? with.withNewPlan(limit.child()) : limit.child();
    }
    return null;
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
    return fetched.isEmpty() && remaining > 0 && nextPartition < rows.getNumPartitions();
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
    Render render = new Render(format, remaining, share, server.blockManagerId(), owner.id());
    long largest = 1;
    for (List<Object> rendered : rows.mapPartitions(render).collectPartitions(partitions)) {
      List<Object> batches = rendered.subList(0, rendered.size() - 1);
      long count = (Long) rendered.get(batches.size());
      if (count > remaining) { // a batch cannot be cut, so this partition runs again
        waveSize = 1;
        return;
      }
      remaining -= count;
      nextPartition++;
      fetched.addAll(batches);
      largest = Math.max(largest, batches.stream().mapToLong(this::sizeOf).sum());
    }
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

  /** Counts rows, and ends after a limit. */
  private static final class FirstRows implements Iterator<InternalRow> {
    private final Iterator<InternalRow> all;
    private final long limit;
    long count;

    FirstRows(Iterator<InternalRow> all, long limit) {
      this.all = all;
      this.limit = limit;
    }

    @Override
    public boolean hasNext() {
      return count < limit && all.hasNext();
    }

    @Override
    public InternalRow next() {
      count++;
      return all.next();
    }
  }

  /**
   * Returns the first batches of a partition, up to maxBytes, and then the names of the blocks that
   * hold the others, and last the number of rows. Kryo needs no registration for these types.
   */
  private record Render(
      Format format, long maxRows, long maxBytes, BlockManagerId server, long broadcastId)
      implements FlatMapFunction<Iterator<InternalRow>, Object> {
    @Override
    public Iterator<Object> call(Iterator<InternalRow> all) throws IOException {
      FirstRows rows = new FirstRows(all, maxRows);
      List<Object> batches = new ArrayList<>();
      long bytes = 0;
      while (rows.hasNext()) {
        byte[] data = format.nextBatch(rows);
        bytes += data.length;
        batches.add(bytes <= maxBytes ? data : upload(data, batches.size()));
      }
      batches.add(rows.count);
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
