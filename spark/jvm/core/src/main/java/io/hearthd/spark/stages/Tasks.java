package io.hearthd.spark.stages;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.function.ToLongFunction;

/** Sums up the successful tasks of one stage in bounded memory. It is not thread-safe. */
final class Tasks {
  /** The size of the random sample that gives the medians. */
  private static final int SAMPLE_SIZE = 256;

  /** The figures of one task. */
  static final class Task {
    long launchedAt;
    long finishedAt;
    long runMs;
    long gcMs;
    long inputBytes;
    long shuffleRows;
    long spilledBytes;
    long spilledDiskBytes;

    /** It started before its executor had finished any task. */
    boolean cold;
  }

  private final Task total = new Task();
  private final List<Task> sample = new ArrayList<>();
  private final Random random = new Random(0L);
  private Task longest = new Task();
  private int count;

  /** The time in which any task ran. Unlike the stage's duration, it omits the wait for cores. */
  private long busyMs;

  private long lastFinishAt;

  /** Tasks must be added in the order in which they finished. */
  void add(Task task) {
    count++;
    total.runMs += task.runMs;
    total.gcMs += task.gcMs;
    total.inputBytes += task.inputBytes;
    total.spilledBytes += task.spilledBytes;
    total.spilledDiskBytes += task.spilledDiskBytes;
    busyMs += Math.max(0L, task.finishedAt - Math.max(task.launchedAt, lastFinishAt));
    busyMs = Math.max(busyMs, task.finishedAt - task.launchedAt);
    lastFinishAt = Math.max(lastFinishAt, task.finishedAt);
    if (task.runMs >= longest.runMs) {
      longest = task;
    }
    if (sample.size() < SAMPLE_SIZE) {
      sample.add(task);
      return;
    }
    int slot = random.nextInt(count); // reservoir sampling
    if (slot < SAMPLE_SIZE) {
      sample.set(slot, task);
    }
  }

  long busyMs() {
    return busyMs;
  }

  /** Adds the fields of slowrun.Stage that describe tasks. */
  void describe(Map<String, Object> stage) {
    stage.put("tasks", count);
    stage.put("busy_ms", busyMs);
    stage.put("task_ms", total.runMs);
    stage.put("gc_ms", total.gcMs);
    stage.put("input_bytes", total.inputBytes);
    stage.put("spilled_bytes", total.spilledBytes);
    stage.put("spilled_disk_bytes", total.spilledDiskBytes);
    stage.put("longest_ms", longest.runMs);
    stage.put("longest_input_bytes", longest.inputBytes);
    stage.put("longest_shuffle_rows", longest.shuffleRows);
    stage.put("longest_is_cold", longest.cold);
    stage.put("median_ms", medianOfOthers(task -> task.runMs));
    stage.put("median_shuffle_rows", medianOfOthers(task -> task.shuffleRows));
  }

  /** Leaves out the longest task, because adaptive execution may merge all others into one. */
  private long medianOfOthers(ToLongFunction<Task> figure) {
    long[] values =
        sample.stream().filter(task -> task != longest).mapToLong(figure).sorted().toArray();
    return values.length == 0 ? 0L : values[(values.length - 1) / 2];
  }
}
