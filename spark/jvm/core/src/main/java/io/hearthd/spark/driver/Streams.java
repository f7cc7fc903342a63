package io.hearthd.spark.driver;

import com.fasterxml.jackson.databind.ObjectMapper;
import io.hearthd.spark.Directories;
import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Timer;
import java.util.TimerTask;
import java.util.UUID;
import org.apache.spark.SparkContext;
import org.apache.spark.api.plugin.DriverPlugin;
import org.apache.spark.api.plugin.PluginContext;
import org.apache.spark.scheduler.SparkListener;
import org.apache.spark.scheduler.SparkListenerEvent;
import org.apache.spark.scheduler.SparkListenerStageCompleted;
import org.apache.spark.scheduler.SparkListenerStageSubmitted;
import org.apache.spark.scheduler.SparkListenerTaskEnd;
import org.apache.spark.sql.SparkSession;
import org.apache.spark.sql.streaming.SourceProgress;
import org.apache.spark.sql.streaming.StreamingQuery;
import org.apache.spark.sql.streaming.StreamingQueryListener.QueryProgressEvent;
import org.apache.spark.sql.streaming.StreamingQueryListener.QueryStartedEvent;
import org.apache.spark.sql.streaming.StreamingQueryListener.QueryTerminatedEvent;
import org.apache.spark.sql.streaming.StreamingQueryProgress;
import scala.Option;

/**
 * Keeps the progress of each streaming query in a file, as a JSON array. The worker decides from it
 * whether a query has stalled; see workerd/proclog/streams.go.
 *
 * <p>Spark has no event for the start of a batch, and silence proves nothing, because a query with
 * an hourly trigger is silent for an hour. So a timer asks each query whether its trigger is
 * active. The public API finds only the queries of the default session. A query of another session
 * counts as busy while it has an active stage.
 */
public final class Streams extends SparkListener implements DriverPlugin {
  private static final File FILE = Directories.own(".hearth-streams");
  private static final long INTERVAL_MS = 1000L;
  private static final int MAX_QUERIES = 200;

  /** The queries by their ID, which is the same in each run from one checkpoint. */
  private final Map<String, StreamFigures> queries = new LinkedHashMap<>();

  private final Map<Integer, StreamFigures> activeStages = new HashMap<>();
  private List<Map<String, Object>> written = Collections.emptyList();
  private Timer timer;
  private boolean stopped;

  @Override
  public Map<String, String> init(SparkContext context, PluginContext unused) {
    context.addSparkListener(this);
    return Collections.emptyMap();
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
  public synchronized void onOtherEvent(SparkListenerEvent event) {
    // Unlike instanceof, a name loads no class of Spark SQL.
    if (stopped || !event.getClass().getName().contains("StreamingQueryListener$")) {
      return;
    }
    try {
      update(event);
    } catch (LinkageError | ReflectiveOperationException e) { // it would stop the SparkContext
      shutdown();
    }
  }

  private void update(Object event) throws ReflectiveOperationException {
    if (event instanceof QueryStartedEvent) {
      QueryStartedEvent start = (QueryStartedEvent) event;
      start(start.id().toString(), start.runId(), start.name());
    } else if (event instanceof QueryProgressEvent) {
      StreamingQueryProgress progress = ((QueryProgressEvent) event).progress();
      StreamFigures query = find(progress.runId());
      if (query != null) {
        record(query, progress);
      }
    } else if (event instanceof QueryTerminatedEvent) {
      QueryTerminatedEvent end = (QueryTerminatedEvent) event;
      StreamFigures query = find(end.runId());
      if (query != null && end.exception().isDefined()) {
        query.fail();
      } else {
        queries.values().remove(query);
      }
    } else if (event.getClass().getName().endsWith("$QueryIdleEvent")) { // Spark 3.4 lacks it
      StreamFigures query = find((UUID) event.getClass().getMethod("runId").invoke(event));
      if (query != null) {
        query.idle();
      }
    }
  }

  private void start(String id, UUID runId, String name) {
    StreamFigures query = new StreamFigures(name == null ? id.substring(0, 8) : name, runId);
    boolean full = queries.size() >= MAX_QUERIES;
    queries.values().removeIf(old -> old.hasFailed() && (full || old.name.equals(query.name)));
    if (queries.size() < MAX_QUERIES) {
      queries.put(id, query);
    }
    if (timer == null) {
      timer = new Timer("hearth-streams", true);
      timer.schedule(new Check(), 0L, INTERVAL_MS);
    }
  }

  private static void record(StreamFigures query, StreamingQueryProgress progress) {
    if (!progress.durationMs().containsKey("addBatch")) { // how Spark 3.4 reports an idle query
      query.idle();
      return;
    }
    List<Map<String, String>> metrics = new ArrayList<>();
    for (SourceProgress source : progress.sources()) {
      if (source.metrics() != null) {
        metrics.add(source.metrics());
      }
    }
    query.finishBatch(
        progress.batchId(),
        progress.batchDuration(),
        progress.inputRowsPerSecond(),
        metrics,
        System.currentTimeMillis());
  }

  private StreamFigures find(UUID runId) {
    return queries.values().stream().filter(q -> q.runId.equals(runId)).findAny().orElse(null);
  }

  @Override
  public synchronized void onStageSubmitted(SparkListenerStageSubmitted event) {
    Properties properties = event.properties();
    StreamFigures query =
        properties == null ? null : queries.get(properties.getProperty("sql.streaming.queryId"));
    if (query != null) {
      query.continuous |= "true".equals(properties.getProperty("__is_continuous_processing"));
      activeStages.put(event.stageInfo().stageId(), query);
    }
  }

  @Override
  public synchronized void onStageCompleted(SparkListenerStageCompleted event) {
    activeStages.remove(event.stageInfo().stageId());
  }

  @Override
  public synchronized void onTaskEnd(SparkListenerTaskEnd event) {
    StreamFigures query = activeStages.get(event.stageId());
    if (query != null && event.taskInfo() != null && event.taskInfo().successful()) {
      query.finishTask();
    }
  }

  private final class Check extends TimerTask {
    @Override
    public void run() {
      try {
        List<String> ids;
        synchronized (Streams.this) {
          ids = new ArrayList<>(queries.keySet());
        }
        ids.removeIf(id -> !isTriggerActive(id)); // it takes a lock of Spark's, so not under ours
        write(ids);
      } catch (Throwable e) { // such as a full disk; an old file would look like a stall
        synchronized (Streams.this) {
          written = Collections.emptyList();
          FILE.delete();
        }
      }
    }
  }

  private static boolean isTriggerActive(String id) {
    Option<SparkSession> session = SparkSession.getDefaultSession();
    StreamingQuery query = session.isEmpty() ? null : session.get().streams().get(id);
    return query != null && query.status().isTriggerActive();
  }

  /** Replaces the file atomically, if anything has changed. */
  private synchronized void write(List<String> triggered) throws IOException {
    List<Map<String, Object>> entries = new ArrayList<>();
    for (Map.Entry<String, StreamFigures> each : queries.entrySet()) {
      StreamFigures query = each.getValue();
      boolean busy = triggered.contains(each.getKey()) || activeStages.containsValue(query);
      query.observe(busy, System.currentTimeMillis());
      entries.add(query.toJson());
    }
    if (stopped || entries.equals(written)) {
      return;
    }
    File next = new File(FILE.getPath() + ".new");
    Files.write(next.toPath(), new ObjectMapper().writeValueAsBytes(entries));
    next.renameTo(FILE);
    written = entries;
  }
}
