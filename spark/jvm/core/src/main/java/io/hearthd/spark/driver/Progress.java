package io.hearthd.spark.driver;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.hearthd.spark.Directories;
import java.io.File;
import java.io.FileOutputStream;
import java.io.IOException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Timer;
import java.util.TimerTask;
import java.util.UUID;
import org.apache.spark.SparkContext;
import org.apache.spark.SparkStageInfo;
import org.apache.spark.SparkStatusTracker;
import org.apache.spark.api.plugin.DriverPlugin;
import org.apache.spark.api.plugin.PluginContext;
import org.apache.spark.scheduler.SparkListener;
import org.apache.spark.scheduler.SparkListenerEvent;
import org.apache.spark.sql.streaming.StreamingQueryListener;
import org.apache.spark.sql.streaming.StreamingQueryProgress;
import scala.Option;

/**
 * Keeps one line in a file that says what a cluster-mode driver is doing, such as "stage 3: 12/200
 * tasks, 4 executors (collect at etl.py:9)". The worker serves the file as api.LogProgress. The
 * figures come from Spark's public API, so they do not depend on Release.
 */
public final class Progress extends TimerTask implements DriverPlugin {
  private static final File FILE = Directories.own(".hearth-progress");
  private static final long INTERVAL_MS = 1000L;

  private final LastBatch lastBatch = new LastBatch();
  private SparkContext context;
  private Timer timer;
  private String written = "";
  private boolean stopped;

  @Override
  public Map<String, String> init(SparkContext context, PluginContext unused) {
    this.context = context;
    return Collections.emptyMap();
  }

  /** Spark calls this last in the constructor of SparkContext. */
  @Override
  public synchronized void registerMetrics(String app, PluginContext unused) {
    context.addSparkListener(lastBatch);
    timer = new Timer("hearth-progress", true);
    timer.schedule(this, 0L, INTERVAL_MS);
  }

  @Override
  public synchronized void shutdown() {
    stopped = true;
    if (timer != null) {
      timer.cancel();
    }
    FILE.delete();
  }

  @Override
  public synchronized void run() {
    try {
      if (!stopped) {
        write(describe());
      }
    } catch (Throwable e) { // such as a full disk; no progress is better than stale progress
      written = "";
      FILE.delete();
    }
  }

  /** Replaces the file atomically, if the line has changed. */
  private void write(String line) throws IOException {
    if (line.equals(written)) {
      return;
    }
    File next = new File(FILE.getPath() + ".new");
    try (FileOutputStream out = new FileOutputStream(next)) {
      out.write(line.getBytes(UTF_8));
    }
    next.renameTo(FILE);
    written = line;
  }

  /** The call site comes last, because a terminal cuts off the end of the line. */
  private String describe() {
    SparkStatusTracker tracker = context.statusTracker();
    List<String> parts = new ArrayList<>();
    String batch = lastBatch.text;
    if (batch != null) {
      parts.add(batch);
    }
    List<SparkStageInfo> stages = activeStages(tracker);
    if (!stages.isEmpty()) {
      parts.add(describeStages(stages));
    }
    if (parts.isEmpty()) {
      parts.add("no active stage");
    }
    if (!context.isLocal()) {
      parts.add(
          count(
              Math.max(0, tracker.getExecutorInfos().length - 1), "executor")); // one is the driver
    }
    String line = String.join(", ", parts);
    if (stages.isEmpty()) {
      return line;
    }
    // Most calls from PySpark have no line number, and name only a class of the JVM.
    String callSite = stages.get(0).name().replaceFirst(" at .*/", " at ");
    boolean isInternal = callSite.endsWith(":0") || callSite.startsWith("$anonfun");
    return isInternal ? line : line + " (" + callSite + ")";
  }

  /** Returns the active stages, oldest first. */
  private static List<SparkStageInfo> activeStages(SparkStatusTracker tracker) {
    int[] ids = tracker.getActiveStageIds();
    Arrays.sort(ids);
    List<SparkStageInfo> stages = new ArrayList<>();
    for (int id : ids) {
      Option<SparkStageInfo> stage = tracker.getStageInfo(id);
      if (stage.isDefined()) {
        stages.add(stage.get());
      }
    }
    return stages;
  }

  private static String describeStages(List<SparkStageInfo> stages) {
    long done = 0L;
    long total = 0L;
    long failed = 0L;
    for (SparkStageInfo stage : stages) {
      done += Math.min(stage.numCompletedTasks(), stage.numTasks()); // a task may run twice
      total += stage.numTasks();
      failed += stage.numFailedTasks();
    }
    String name = "stage " + stages.get(0).stageId();
    if (stages.size() > 1) {
      name += " and " + (stages.size() - 1) + " more";
    }
    return name
        + ": "
        + done
        + "/"
        + total
        + " tasks"
        + (failed > 0 ? ", " + failed + " failed" : "");
  }

  static String count(long n, String noun) {
    return n + " " + noun + (n == 1 ? "" : "s");
  }

  /** Describes the latest batch of any streaming query, in any session, until that query ends. */
  static class LastBatch extends SparkListener {
    volatile String text;
    private UUID runId;

    @Override
    public void onOtherEvent(SparkListenerEvent event) {
      try {
        update(event);
      } catch (LinkageError e) { // it would stop the SparkContext
        text = null;
      }
    }

    private void update(Object event) {
      if (event instanceof StreamingQueryListener.QueryProgressEvent) {
        StreamingQueryProgress batch =
            ((StreamingQueryListener.QueryProgressEvent) event).progress();
        String name = batch.name() == null ? "stream" : batch.name();
        runId = batch.runId();
        text = name + " batch " + batch.batchId() + ": " + count(batch.numInputRows(), "row");
      } else if (event instanceof StreamingQueryListener.QueryTerminatedEvent) {
        if (((StreamingQueryListener.QueryTerminatedEvent) event).runId().equals(runId)) {
          text = null;
        }
      }
    }
  }
}
