package io.hearthd.spark.driver;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;

/** What Streams knows of one run of a streaming query. It is not safe for concurrent use. */
final class StreamFigures {
  private static final int KEPT_DURATIONS = 21;
  private static final int MAX_NAME_CHARS = 64;

  final String name;
  final UUID runId;

  /** Continuous processing has no batches, so it never counts as busy. */
  boolean continuous;

  private final Deque<Long> durations = new ArrayDeque<>();
  private String state = "starting";
  private long batch;
  private long progressWall;
  private long busySinceWall;
  private double inputRate;
  private long backlog;
  private String backlogUnit = "";

  StreamFigures(String name, UUID runId) {
    this.name = name.substring(0, Math.min(name.length(), MAX_NAME_CHARS));
    this.runId = runId;
  }

  /** Notes whether the query is in a batch now. */
  void observe(boolean busy, long now) {
    if (continuous && !hasFailed()) {
      state = "active";
    }
    if (!busy || continuous || hasFailed()) {
      busySinceWall = 0L;
    } else if (busySinceWall == 0L) {
      busySinceWall = now;
    }
  }

  /**
   * A first batch has no usual duration, and may have days of input to catch up on. So it counts as
   * busy only since its last task.
   */
  void finishTask() {
    if (durations.isEmpty()) {
      busySinceWall = 0L;
    }
  }

  void finishBatch(
      long id, long durationMs, double rate, List<Map<String, String>> sourceMetrics, long now) {
    state = "active";
    batch = id;
    progressWall = now;
    busySinceWall = 0L;
    inputRate = Double.isFinite(rate) ? rate : 0.0;
    durations.addLast(durationMs);
    if (durations.size() > KEPT_DURATIONS) {
      durations.removeFirst();
    }
    backlogUnit = "";
    takeBacklog(sourceMetrics, "numFilesOutstanding", "files"); // Delta Lake
    takeBacklog(sourceMetrics, "maxOffsetsBehindLatest", "offsets"); // Kafka
  }

  /** Takes the largest value of a metric among the sources, if any has it. */
  private void takeBacklog(List<Map<String, String>> sourceMetrics, String metric, String unit) {
    sourceMetrics.stream()
        .map(metrics -> metrics.get(metric))
        .filter(value -> value != null && value.matches("\\d{1,18}"))
        .mapToLong(Long::parseLong)
        .max()
        .ifPresent(
            largest -> {
              backlog = largest;
              backlogUnit = unit;
            });
  }

  void idle() {
    state = "idle";
    busySinceWall = 0L;
    inputRate = 0.0;
    backlog = 0L;
  }

  void fail() {
    state = "failed";
    inputRate = 0.0;
  }

  boolean hasFailed() {
    return state.equals("failed");
  }

  /** Returns a streamEntry of workerd/proclog/streams.go. */
  Map<String, Object> toJson() {
    long[] sorted = durations.stream().mapToLong(Long::longValue).sorted().toArray();
    Map<String, Object> json = new LinkedHashMap<>();
    json.put("name", name);
    json.put("state", state);
    json.put("batch", batch);
    json.put("progress_wall", progressWall);
    json.put("busy_since_wall", busySinceWall);
    json.put("usual_ms", sorted.length == 0 ? 0L : sorted[sorted.length / 2]);
    json.put("input_rate", inputRate);
    json.put("backlog", backlog);
    json.put("backlog_unit", backlogUnit);
    return json;
  }
}
