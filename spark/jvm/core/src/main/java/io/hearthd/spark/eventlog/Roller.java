package io.hearthd.spark.eventlog;

import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.StandardCopyOption;
import java.util.TreeSet;
import org.apache.spark.SparkContext;
import org.apache.spark.SparkFirehoseListener;
import org.apache.spark.deploy.history.RollingEventLogFilesWriter;
import org.apache.spark.scheduler.EventLoggingListener;
import org.apache.spark.scheduler.SparkListenerEvent;
import org.apache.spark.util.Utils;

/**
 * Rolls the log and deletes its oldest files. Spark alone deletes none, and cannot read a log
 * without the first. This listener shares the thread of Spark's logger, and receives each event
 * before it.
 */
final class Roller extends SparkFirehoseListener {
  /** A log at its limit has this many files. */
  static final int FULL_FILES = 32;

  /**
   * Each SparkContext also starts a file. The worker reads this many: see maxRotatedSegments in the
   * Go code.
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

  @Override
  public void onEvent(SparkListenerEvent event) {
    try {
      rollIfFull();
    } catch (IOException e) {
      System.err.println("WARNING: Hearth: cannot start the next file of the event log: " + e);
    }
    snapshot.update(event);
  }

  void rollIfFull() throws IOException {
    EventLoggingListener logger = context.eventLogger().get();
    RollingEventLogFilesWriter writer = (RollingEventLogFilesWriter) logger.logWriter();
    if (current == null) {
      adoptFile(writer);
    } else if (current.length() - snapshotBytes >= EventLog.limitBytes / FULL_FILES) {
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
    File sparkDir = new File(EventLog.DIR, new File(writer.logPath()).getName());
    TreeSet<Long> offsets = new TreeSet<>();
    for (String name : list(EventLog.DIR)) {
      if (name.matches("\\d{1,18}")) {
        offsets.add(Long.valueOf(name));
      } else if (name.startsWith("eventlog_v2_") && !name.equals(sparkDir.getName())) {
        // The status file of an earlier SparkContext.
        Utils.deleteRecursively(new File(EventLog.DIR, name));
      }
    }
    long end = 0L;
    if (!offsets.isEmpty()) {
      end = offsets.last() + fileAt(offsets.last()).length();
    }
    File next = fileAt(end);
    for (String name : list(sparkDir)) {
      if (name.startsWith("events_")) {
        Files.move(
            new File(sparkDir, name).toPath(), next.toPath(), StandardCopyOption.ATOMIC_MOVE);
      }
    }
    current = next;
    long keepFrom = end + EventLog.limitBytes / FULL_FILES - EventLog.limitBytes;
    while (offsets.size() >= MAX_FILES || !offsets.headSet(keepFrom).isEmpty()) {
      fileAt(offsets.pollFirst()).delete();
    }
  }

  static File fileAt(long offset) {
    return new File(EventLog.DIR, Long.toString(offset));
  }

  static String[] list(File dir) throws IOException {
    String[] names = dir.list();
    if (names == null) {
      throw new IOException("cannot list " + dir);
    }
    return names;
  }
}
