package io.hearthd.spark.stages;

import io.hearthd.spark.Directories;
import io.hearthd.spark.shim.Shims;
import java.io.IOException;
import java.util.Collections;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Properties;
import java.util.Timer;
import java.util.TimerTask;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.spark.SparkContext;
import org.apache.spark.api.plugin.DriverPlugin;
import org.apache.spark.api.plugin.PluginContext;
import org.apache.spark.executor.TaskMetrics;
import org.apache.spark.scheduler.SparkListener;
import org.apache.spark.scheduler.SparkListenerEvent;
import org.apache.spark.scheduler.SparkListenerExecutorRemoved;
import org.apache.spark.scheduler.SparkListenerStageCompleted;
import org.apache.spark.scheduler.SparkListenerStageSubmitted;
import org.apache.spark.scheduler.SparkListenerTaskEnd;
import org.apache.spark.scheduler.StageInfo;
import org.apache.spark.scheduler.TaskInfo;
import org.apache.spark.sql.execution.ui.SparkListenerDriverAccumUpdates;
import org.apache.spark.sql.execution.ui.SparkListenerSQLAdaptiveExecutionUpdate;
import org.apache.spark.sql.execution.ui.SparkListenerSQLExecutionEnd;
import org.apache.spark.sql.execution.ui.SparkListenerSQLExecutionStart;
import org.apache.spark.storage.RDDInfo;

/**
 * Records the longest stages of a cluster-mode driver, from which "hearth why" explains a slow run.
 * It uses only Spark's listener events, so it does not depend on Release.
 */
public final class StageListener extends SparkListener implements DriverPlugin {
  /** It is static, because a program may create several contexts in turn. */
  private static final Summary SUMMARY = new Summary(Directories.own(".hearth-stages"));

  /** Shorter stages are too short for any note, and so they cause no I/O. */
  private static final long MIN_BUSY_MS = 5000L;

  /** It must be longer than the interval at which main.py samples the program's line. */
  private static final long POLL_MS = 2000L;

  /** Bounds the stages and queries whose end was missed, because Spark may drop events. */
  private static final int MAX_RUNNING = 1000;

  private static final Pattern LISTING =
      Pattern.compile("Listing leaf files and directories for (\\d{1,9}) paths");
  private static final Pattern PYTHON = Pattern.compile("Python|Pandas|InArrow");

  /** The running stages by ID. Only this map is shared with the timer. */
  private final Map<Integer, Stage> stages = new ConcurrentHashMap<>();

  private final Map<String, Query> queries = new HashMap<>();

  /** When each executor finished its first task. */
  private final Map<String, Long> warmSince = new HashMap<>();

  private SparkContext context;
  private volatile Timer timer;

  private static final class Stage {
    final Tasks tasks = new Tasks();
    final Properties properties;
    int polls;
    volatile String pythonLine = "";
    volatile int slots;

    Stage(Properties properties) {
      this.properties = properties == null ? new Properties() : properties;
    }
  }

  private interface Step {
    void run() throws IOException;
  }

  @Override
  public Map<String, String> init(SparkContext context, PluginContext unused) {
    this.context = context;
    return Collections.emptyMap();
  }

  /** Spark calls this last in the constructor of SparkContext. */
  @Override
  public void registerMetrics(String app, PluginContext unused) {
    context.addSparkListener(this);
    TimerTask poll =
        new TimerTask() {
          @Override
          public void run() {
            quietly(StageListener.this::poll);
          }
        };
    timer = new Timer("hearth-stages", true);
    timer.schedule(poll, POLL_MS, POLL_MS);
  }

  @Override
  public void shutdown() {
    if (timer != null) {
      timer.cancel();
    }
  }

  /** The summary is optional, whereas a LinkageError in a listener would stop the SparkContext. */
  private static void quietly(Step step) {
    try {
      step.run();
    } catch (IOException | RuntimeException | LinkageError e) {
      // such as a full disk, or an untested release of Spark
    }
  }

  /** Notes what is known only while a stage runs. Events arrive too late for that. */
  private void poll() {
    for (Stage stage : stages.values()) {
      stage.polls++;
      stage.slots = Math.max(stage.slots, slots());
      if (stage.polls == 2) { // at the first poll, the file may still have the previous line
        stage.pythonLine = CallSite.ofPython();
      }
    }
  }

  /** Spark's default parallelism ignores these two limits, and is never below 2. */
  private int slots() {
    int limit = context.conf().getInt("spark.cores.max", Integer.MAX_VALUE);
    int cores = Math.min(context.defaultParallelism(), limit);
    return (int) (cores / context.conf().getDouble("spark.task.cpus", 1.0));
  }

  @Override
  public void onStageSubmitted(SparkListenerStageSubmitted event) {
    if (stages.size() >= MAX_RUNNING) {
      stages.clear();
    }
    quietly(() -> stages.put(event.stageInfo().stageId(), new Stage(event.properties())));
  }

  @Override
  public void onTaskEnd(SparkListenerTaskEnd event) {
    quietly(() -> addTask(event));
  }

  private void addTask(SparkListenerTaskEnd event) {
    Stage stage = stages.get(event.stageId());
    TaskInfo info = event.taskInfo();
    TaskMetrics metrics = event.taskMetrics();
    if (stage == null || metrics == null || !info.successful()) {
      return;
    }
    warmSince.putIfAbsent(info.executorId(), info.finishTime());
    Tasks.Task task = new Tasks.Task();
    task.launchedAt = info.launchTime();
    task.finishedAt = info.finishTime();
    task.cold = task.launchedAt < warmSince.get(info.executorId());
    task.runMs = metrics.executorRunTime();
    task.gcMs = metrics.jvmGCTime();
    task.inputBytes = metrics.inputMetrics().bytesRead();
    task.shuffleRows = metrics.shuffleReadMetrics().recordsRead();
    task.spilledBytes = metrics.memoryBytesSpilled();
    task.spilledDiskBytes = metrics.diskBytesSpilled();
    stage.tasks.add(task);
  }

  @Override
  public void onExecutorRemoved(SparkListenerExecutorRemoved event) {
    warmSince.remove(event.executorId());
  }

  @Override
  public void onStageCompleted(SparkListenerStageCompleted event) {
    quietly(
        () -> {
          Stage stage = stages.remove(event.stageInfo().stageId());
          if (stage != null && stage.tasks.busyMs() >= MIN_BUSY_MS) {
            SUMMARY.add(describe(stage, event.stageInfo()));
          }
        });
  }

  /** Returns the fields of slowrun.Stage. */
  private Map<String, Object> describe(Stage stage, StageInfo info) {
    Map<String, Object> fields = new LinkedHashMap<>();
    fields.put("id", info.stageId());
    fields.put("slots", stage.slots);
    stage.tasks.describe(fields);

    String line = CallSite.lineIn(info.name());
    Query query = queries.get(stage.properties.getProperty("spark.sql.execution.id"));
    if (query != null) {
      query.describeScans(info, fields);
      line = line.isEmpty() ? CallSite.lineIn(query.description) : line;
    }
    fields.put("line", line.isEmpty() ? stage.pythonLine : line);

    Matcher listing = LISTING.matcher(stage.properties.getProperty("spark.job.description", ""));
    if (listing.lookingAt()) {
      fields.put("listed_paths", Long.parseLong(listing.group(1)));
    }
    boolean hasFileRdd = false;
    boolean hasCache = false;
    for (RDDInfo rdd : Shims.sequences().rddInfos(info)) {
      String operator = rdd.scope().isDefined() ? rdd.scope().get().name() : "";
      if (rdd.name().equals("PythonRDD") || PYTHON.matcher(operator).find()) {
        fields.put("runs_python", true);
      }
      if (operator.equalsIgnoreCase("coalesce")) {
        fields.put("coalesced", true);
      }
      hasFileRdd |= rdd.name().equals("FileScanRDD") || operator.endsWith("File"); // as in textFile
      hasCache |= rdd.storageLevel().isValid();
    }
    // Spark also counts cached blocks as input.
    boolean scanned = !fields.getOrDefault("files", 0L).equals(0L);
    fields.put("reads_files", scanned || (hasFileRdd && !hasCache));
    return fields;
  }

  @Override
  public void onOtherEvent(SparkListenerEvent event) {
    quietly(() -> updateQueries(event));
  }

  private void updateQueries(Object event) {
    if (event instanceof SparkListenerSQLExecutionStart) {
      SparkListenerSQLExecutionStart start = (SparkListenerSQLExecutionStart) event;
      if (queries.size() >= MAX_RUNNING) {
        queries.clear();
      }
      Query query = new Query(start.description(), start.sparkPlanInfo());
      queries.put(Long.toString(start.executionId()), query);
    } else if (event instanceof SparkListenerSQLAdaptiveExecutionUpdate) {
      SparkListenerSQLAdaptiveExecutionUpdate update =
          (SparkListenerSQLAdaptiveExecutionUpdate) event;
      Query query = queries.get(Long.toString(update.executionId()));
      if (query != null) {
        query.plan = update.sparkPlanInfo();
      }
    } else if (event instanceof SparkListenerDriverAccumUpdates) {
      SparkListenerDriverAccumUpdates update = (SparkListenerDriverAccumUpdates) event;
      Query query = queries.get(Long.toString(update.executionId()));
      if (query != null) {
        query.update(update);
      }
    } else if (event instanceof SparkListenerSQLExecutionEnd) {
      queries.remove(Long.toString(((SparkListenerSQLExecutionEnd) event).executionId()));
    }
  }
}
