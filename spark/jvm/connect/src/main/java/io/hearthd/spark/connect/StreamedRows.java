package io.hearthd.spark.connect;

import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.Iterator;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Supplier;
import net.jpountz.lz4.LZ4BlockInputStream;
import net.jpountz.lz4.LZ4BlockOutputStream;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.expressions.UnsafeRow;
import org.apache.spark.sql.execution.QueryExecution;
import org.apache.spark.sql.execution.SQLExecution;
import scala.Option;

/** The rows of a BI tool's query, which Spark's Thrift service reads as the client asks. */
final class StreamedRows implements Iterator<InternalRow> {
  private static final int BATCH_BYTES = 1 << 20;
  private static final int END_OF_BATCH = -1;

  /** The results that may have batches on the server's disk. */
  private static final Set<StreamedRows> open = ConcurrentHashMap.newKeySet();

  private final QueryExecution query;
  private final String statementId;
  private final ResultBatches batches;
  private final Deque<InternalRow> rows = new ArrayDeque<>();

  /** Spark drops the page that it was filling, so no later page may succeed. */
  private RuntimeException failure;

  private volatile int widestRow = 1;

  private StreamedRows(QueryExecution query) {
    this.query = query;
    statementId = query.sparkSession().sparkContext().getLocalProperty("spark.jobGroup.id");
    batches = new ResultBatches(query, new Encoder());
  }

  /**
   * Runs a query up to its first rows, so that the client can still cancel it, and its timeout
   * applies. Call it within the query's SQL execution.
   */
  static StreamedRows open(QueryExecution query) {
    StreamedRows result = new StreamedRows(query);
    open.add(result);
    result.readBatch();
    return result;
  }

  /** Returns the size in bytes of the largest row that a statement has read so far, or 1. */
  static int widestRow(String statementId) {
    return open.stream()
        .filter(result -> statementId.equals(result.statementId))
        .mapToInt(result -> result.widestRow)
        .max()
        .orElse(1);
  }

  /** Frees the results of the statements that clients have closed, or that have timed out. */
  static void closeAllBut(Supplier<Set<String>> statementIds) {
    List<StreamedRows> results = List.copyOf(open); // first, because a statement may be beginning
    Set<String> live = statementIds.get();
    for (StreamedRows result : results) {
      if (!live.contains(result.statementId) && open.remove(result)) {
        result.batches.close();
      }
    }
  }

  @Override
  public boolean hasNext() {
    if (failure != null) {
      throw failure;
    }
    if (rows.isEmpty()) {
      failure = new IllegalStateException("this query has failed: run it again");
      if (batches.needsJob()) {
        SQLExecution.withNewExecutionId(query, Option.empty(), this::readBatch);
      } else {
        readBatch();
      }
      failure = null;
    }
    return !rows.isEmpty();
  }

  @Override
  public InternalRow next() {
    hasNext();
    return rows.remove();
  }

  private Void readBatch() {
    try {
      byte[] batch = batches.next();
      if (batch != null) {
        decode(batch);
      }
      return null;
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  private void decode(byte[] batch) throws IOException {
    int columns = query.executedPlan().schema().fields().length;
    try (var in = new DataInputStream(new LZ4BlockInputStream(new ByteArrayInputStream(batch)))) {
      for (int size = in.readInt(); size != END_OF_BATCH; size = in.readInt()) {
        byte[] data = new byte[size];
        in.readFully(data);
        UnsafeRow row = new UnsafeRow(columns);
        row.pointTo(data, size);
        rows.add(row);
        widestRow = Math.max(widestRow, size);
      }
    }
  }

  private record Encoder() implements ResultBatches.Format {
    @Override
    public byte[] nextBatch(Iterator<InternalRow> source) throws IOException {
      ByteArrayOutputStream batch = new ByteArrayOutputStream();
      byte[] buffer = new byte[4096];
      try (var out = new DataOutputStream(new LZ4BlockOutputStream(batch))) {
        while (out.size() < BATCH_BYTES && source.hasNext()) {
          UnsafeRow row = (UnsafeRow) source.next();
          out.writeInt(row.getSizeInBytes());
          row.writeToStream(out, buffer);
        }
        out.writeInt(END_OF_BATCH);
      }
      return batch.toByteArray();
    }
  }
}
