package io.hearthd.spark.eventlog;

import io.hearthd.spark.internal.Reflection;
import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.StandardCopyOption;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.TreeSet;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.SparkFirehoseListener;
import org.apache.spark.api.plugin.*;
import org.apache.spark.deploy.history.RollingEventLogFilesWriter;
import org.apache.spark.scheduler.*;
import org.apache.spark.util.Utils;
import scala.Option;

/**
 * Turns on the event log in model.EventLogDir for a SparkContext that has chosen no other. The
 * worker cannot decide that, because programs also set properties in code.
 *
 * <p>The log keeps its newest part. See docs/internals/formats/event-log.md.
 */
public class EventLog implements DriverPlugin {
  private static final String ENABLED = "spark.eventLog.enabled";
  private static final String ROLLING = "spark.eventLog.rolling.enabled";
  private static final String FILE_SIZE = "spark.eventLog.rolling.maxFileSize";
  private static final String COMPRESS = "spark.eventLog.compress";
  static final File DIR = new File(".hearth-events");

  /** Bounds the files in DIR. Only tests change it. */
  public static volatile long limitBytes = Long.parseLong(System.getenv("_HEARTH_EVENT_LOG_LIMIT"));

  private SparkConf conf;
  private SparkConf original;

  /** Throws if this release lacks the internals that this package depends on. */
  public static void checkInternals() throws NoSuchFieldException {
    Reflection.requireField(SparkContext.class, "_eventLogDir", Option.class);
    Reflection.requireMethods(EventLoggingListener.class, "logWriter");
    Reflection.requireMethods(RollingEventLogFilesWriter.class, "rollEventLogFile logPath");
  }

  /** Spark calls this before it registers the application and opens the log. */
  public Map init(SparkContext context, PluginContext unused) {
    conf = context.conf();
    original = new SparkConf(false);
    copy(conf, original);
    boolean usesSparksDefault = conf.contains(ENABLED) && new File("/tmp/spark-events").canWrite();
    boolean turnedOff = conf.contains(ENABLED) && !context.isEventLogEnabled();
    if (conf.contains("spark.eventLog.dir") || usesSparksDefault || turnedOff) {
      return Collections.emptyMap();
    }
    // Spark has already read the property.
    Reflection.set(context, SparkContext.class, "_eventLogDir", Option.apply(DIR.toURI()));
    conf.set(ENABLED, "true").set(ROLLING, "true");
    conf.set(FILE_SIZE, "1t"); // Roller decides when a file is full
    conf.set(COMPRESS, "false"); // the archive does that
    context.listenerBus().addToEventLogQueue(new Roller(context));
    return Collections.emptyMap();
  }

  /**
   * Restores the properties once the log is open. A streaming checkpoint would take them to another
   * driver.
   */
  public void registerMetrics(String app, PluginContext unused) {
    copy(original, conf);
  }

  private static void copy(SparkConf from, SparkConf to) {
    for (String key : new String[] {ENABLED, ROLLING, FILE_SIZE, COMPRESS}) {
      if (from.contains(key)) {
        to.set(key, from.get(key));
      } else {
        to.remove(key);
      }
    }
  }

  /**
   * Rolls the log and deletes its oldest files. Spark alone deletes none, and cannot read a log
   * without the first. This listener shares the thread of Spark's logger, and receives each event
   * before it.
   */
  static class Roller extends SparkFirehoseListener {
    /** A log at its limit has this many files. */
    static final int FULL_FILES = 32;

    /**
     * Each SparkContext also starts a file. The worker reads this many: see maxRotatedSegments in
     * the Go code.
     */
    static final int MAX_FILES = 100;

    final SparkContext context;
    final Snapshot snapshot = new Snapshot();

    /** The file that Spark is writing, or null before the first event. */
    File current;

    /** The size of that file after its snapshot. */
    long snapshotBytes;

    Roller(SparkContext context) {
      this.context = context;
    }

    public void onEvent(SparkListenerEvent event) {
      try {
        rollIfFull();
      } catch (IOException e) {
        System.err.println("WARNING: Hearth: cannot start the next file of the event log: " + e);
      }
      snapshot.update(event);
    }

    void rollIfFull() throws IOException {
      EventLoggingListener logger = (EventLoggingListener) context.eventLogger().get();
      RollingEventLogFilesWriter writer = (RollingEventLogFilesWriter) logger.logWriter();
      if (current == null) {
        adoptFile(writer);
      } else if (current.length() - snapshotBytes >= limitBytes / FULL_FILES) {
        writer.rollEventLogFile();
        adoptFile(writer);
        snapshot.write(logger);
        snapshotBytes = current.length();
      }
    }

    /**
     * Names the file that Spark has just opened after its offset in the log, and makes room for it.
     */
    void adoptFile(RollingEventLogFilesWriter writer) throws IOException {
      File sparkDir = new File(DIR, new File(writer.logPath()).getName());
      TreeSet offsets = new TreeSet();
      for (String name : list(DIR)) {
        if (name.matches("\\d{1,18}")) {
          offsets.add(Long.valueOf(name));
        } else if (name.startsWith("eventlog_v2_") && !name.equals(sparkDir.getName())) {
          // The status file of an earlier SparkContext.
          Utils.deleteRecursively(new File(DIR, name));
        }
      }
      long end = 0L;
      if (!offsets.isEmpty()) {
        end = ((Long) offsets.last()).longValue() + fileAt(offsets.last()).length();
      }
      File next = fileAt(Long.valueOf(end));
      for (String name : list(sparkDir)) {
        if (name.startsWith("events_")) {
          Files.move(
              new File(sparkDir, name).toPath(), next.toPath(), StandardCopyOption.ATOMIC_MOVE);
        }
      }
      current = next;
      long keepFrom = end + limitBytes / FULL_FILES - limitBytes;
      while (offsets.size() >= MAX_FILES || !offsets.headSet(Long.valueOf(keepFrom)).isEmpty()) {
        fileAt(offsets.pollFirst()).delete();
      }
    }

    static File fileAt(Object offset) {
      return new File(DIR, offset.toString());
    }

    static String[] list(File dir) throws IOException {
      String[] names = dir.list();
      if (names == null) {
        throw new IOException("cannot list " + dir);
      }
      return names;
    }
  }

  /** The earlier events that a History Server needs to start reading in the middle of a log. */
  static class Snapshot {
    /** In the order of replay. The classes go by name, because some are in optional jars. */
    final Kind[] kinds = {
      new Kind("ResourceProfileAdded", null, "resourceProfile.id"),
      new Kind("BlockManagerAdded", "BlockManagerRemoved", "blockManagerId.executorId"),
      new Kind("EnvironmentUpdate", null, null),
      new Kind("ApplicationStart", null, null),
      new Kind("ExecutorAdded", "ExecutorRemoved", "executorId"),
      new Kind("ConnectSessionStarted", "ConnectSessionClosed", "sessionId"),
      new Kind("ConnectOperationStarted", "ConnectOperationClosed", "jobTag"),
      new Kind("ThriftServerSessionCreated", "ThriftServerSessionClosed", "sessionId"),
      new Kind("QueryStartedEvent", "QueryTerminatedEvent", "runId"),
      new Kind("SQLExecutionStart", "SQLExecutionEnd", "executionId"),
      new Kind("SQLAdaptiveExecutionUpdate", "SQLExecutionEnd", "executionId"),
      new Kind("JobStart", "JobEnd", "jobId"),
      new Kind("StageSubmitted", "StageCompleted", "stageInfo.stageId"),
      new Kind("TaskStart", "TaskEnd", "taskInfo.taskId"),
    };

    void update(SparkListenerEvent event) {
      String type = event.getClass().getName();
      for (int i = 0; type.startsWith("org.apache.spark.") && i < kinds.length; i++) {
        kinds[i].update(type, event);
      }
    }

    /** HistoryUI.java knows the first and the last line. */
    void write(EventLoggingListener logger) {
      String start =
          "{\"Event\":\"HearthSnapshotStart\",\"Timestamp\":" + System.currentTimeMillis() + "}";
      logger.logWriter().writeEvent(start, false);
      try {
        logger.onOtherEvent(
            new SparkListenerLogStart(org.apache.spark.package$.MODULE$.SPARK_VERSION()));
        for (Kind kind : kinds) {
          for (Object event : kind.open.values()) {
            log(logger, (SparkListenerEvent) event);
          }
        }
      } finally {
        logger.logWriter().writeEvent("{\"Event\":\"HearthSnapshotEnd\"}", true);
      }
    }

    /** The logger redacts secrets only in the methods for these three types. */
    static void log(EventLoggingListener logger, SparkListenerEvent event) {
      if (event instanceof SparkListenerEnvironmentUpdate) {
        logger.onEnvironmentUpdate((SparkListenerEnvironmentUpdate) event);
      } else if (event instanceof SparkListenerJobStart) {
        logger.onJobStart((SparkListenerJobStart) event);
      } else if (event instanceof SparkListenerStageSubmitted) {
        logger.onStageSubmitted((SparkListenerStageSubmitted) event);
      } else {
        logger.onOtherEvent(event);
      }
    }
  }

  /** Tracks the executors, the jobs or the like that have started and not ended. */
  static class Kind {
    /** Spark drops events under load, so an end may never arrive. */
    static final int MAX_OPEN = 10000;

    final String start;
    final String end;
    final String[] idGetters;

    /** The start events by ID, oldest first. */
    final Map open = new LinkedHashMap();

    /**
     * start and end are suffixes of class names. Without end, nothing ends. Without id, there is
     * only one.
     */
    Kind(String start, String end, String id) {
      this.start = start;
      this.end = end;
      idGetters = id == null ? new String[0] : id.split("\\.");
    }

    void update(String type, SparkListenerEvent event) {
      if (type.endsWith(start)) {
        open.put(idOf(event), event);
      } else if (end != null && type.endsWith(end)) {
        open.remove(idOf(event));
      }
      if (open.size() > MAX_OPEN) {
        open.remove(open.keySet().iterator().next());
      }
    }

    Object idOf(SparkListenerEvent event) {
      Object id = idGetters.length == 0 ? (Object) start : (Object) event;
      try {
        for (String getter : idGetters) {
          id = id.getClass().getMethod(getter, new Class[0]).invoke(id, new Object[0]);
        }
      } catch (ReflectiveOperationException e) {
        throw new IllegalStateException("cannot identify a " + event.getClass().getName(), e);
      }
      return id;
    }
  }
}
