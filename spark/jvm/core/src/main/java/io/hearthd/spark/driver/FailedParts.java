package io.hearthd.spark.driver;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.hearthd.spark.Directories;
import java.io.File;
import java.io.FileOutputStream;
import java.io.IOException;
import java.util.Collections;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.UUID;
import org.apache.spark.SparkContext;
import org.apache.spark.api.plugin.DriverPlugin;
import org.apache.spark.api.plugin.PluginContext;
import org.apache.spark.scheduler.SparkListener;
import org.apache.spark.scheduler.SparkListenerEvent;
import org.apache.spark.sql.streaming.StreamingQueryListener.QueryStartedEvent;
import org.apache.spark.sql.streaming.StreamingQueryListener.QueryTerminatedEvent;

/**
 * Notes a streaming query or a SparkContext that has failed, because the driver's process may live
 * on and would look healthy. The first line of the file says what has failed, and the error
 * follows. The worker adds the note to api.LogProgress. Nothing is stopped, since the program may
 * recover.
 */
public final class FailedParts extends SparkListener implements DriverPlugin {
  private static final File FILE = Directories.own(".hearth-failed-part");
  private static final int MAX_FAILURES = 100;
  private static final int MAX_ERROR_CHARS = 32 << 10;

  /** The names of the active queries by run ID. A query without a name is known by its ID. */
  private final Map<UUID, String> names = new HashMap<>();

  /** The errors of the queries that have not been started again, by name, oldest first. */
  private final Map<String, String> errors = new LinkedHashMap<>();

  private boolean stopped;

  @Override
  public Map<String, String> init(SparkContext context, PluginContext unused) {
    FILE.delete(); // the program has replaced a SparkContext that had failed
    context.addSparkListener(this);
    return Collections.emptyMap();
  }

  @Override
  public synchronized void shutdown() {
    stopped = true;
    // After a fatal error, Spark calls SparkContext.stopInNewThread. A program that stops the
    // context itself may have other work to do.
    if (Thread.currentThread().getName().equals("stop-spark-context")) {
      write("Spark has stopped the SparkContext after an error", "");
    }
  }

  @Override
  public synchronized void onOtherEvent(SparkListenerEvent event) {
    try {
      if (!stopped && update(event)) {
        report();
      }
    } catch (LinkageError e) { // it would stop the SparkContext
      errors.clear();
    }
  }

  /** Returns whether the errors have changed. */
  private boolean update(Object event) {
    if (event instanceof QueryStartedEvent) {
      QueryStartedEvent start = (QueryStartedEvent) event;
      String name = start.name() == null ? start.id().toString() : start.name();
      names.put(start.runId(), name);
      return errors.remove(name) != null;
    }
    if (!(event instanceof QueryTerminatedEvent)) {
      return false;
    }
    QueryTerminatedEvent end = (QueryTerminatedEvent) event;
    String name = names.remove(end.runId());
    boolean restarted = names.containsValue(name); // the next run's event can come first
    if (name == null || restarted || end.exception().isEmpty()) {
      return false;
    }
    if (errors.size() < MAX_FAILURES) {
      String error = end.exception().get();
      errors.put(name, error.substring(Math.max(0, error.length() - MAX_ERROR_CHARS)));
    }
    return true;
  }

  private void report() {
    if (errors.isEmpty()) {
      FILE.delete();
      return;
    }
    Map.Entry<String, String> first = errors.entrySet().iterator().next();
    String others = errors.size() == 1 ? " has" : " and " + (errors.size() - 1) + " more have";
    write("the streaming query " + first.getKey() + others + " failed", first.getValue());
  }

  private static void write(String what, String error) {
    File next = new File(FILE.getPath() + ".new");
    try (FileOutputStream out = new FileOutputStream(next)) {
      out.write((what.replace('\n', ' ') + "\n" + error).getBytes(UTF_8));
    } catch (IOException e) { // such as a full disk; the log still has the error
      return;
    }
    next.renameTo(FILE);
  }
}
