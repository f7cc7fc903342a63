package io.hearthd.spark.files;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.File;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.lang.management.ManagementFactory;
import java.nio.file.FileVisitOption;
import java.nio.file.Files;
import java.util.LongSummaryStatistics;
import java.util.stream.Stream;
import org.apache.hadoop.fs.Path;
import org.apache.spark.SparkEnv;

/**
 * Refuses the writes that presume an earlier run, if their data lies in a cluster-mode driver's
 * directory and so ends with the job (ADR 0046). WriteRules finds those writes.
 *
 * <p>All paths must be qualified. All methods are safe for concurrent use.
 */
final class EarlierRuns {
  private static final String SHARED_STORAGE =
      "on storage that all hosts share (on hearth dev, any directory of yours)";

  /** The names that this run has created, replaced or deleted. No earlier run matters there. */
  private static final Trees own = new Trees(Integer.MAX_VALUE);

  private EarlierRuns() {}

  private static boolean isSupervised() {
    return SparkEnv.get().conf().getBoolean("spark.driver.supervise", false);
  }

  /** Reports whether Hearth starts this job again by itself, each time in a new directory. */
  static boolean recurs() {
    return Project.isWatched() && System.getenv("_HEARTH_RECURS") != null;
  }

  /** Returns the name of a path in the driver's directory, or null if it lies elsewhere. */
  static String nameOf(Path path) {
    boolean isLocal = path != null && "file".equals(path.toUri().getScheme());
    return isLocal && Project.isWatched() ? Project.nameOf(path.toUri().getPath()) : null;
  }

  /** Notes that this run creates, replaces or deletes all that a path holds. */
  static void startsAfresh(Path path) {
    String name = nameOf(path);
    Notebooks.noteReplaced(name);
    if (name != null && recurs() && !Project.isHidden(path.getName())) {
      own.add(name);
    }
  }

  /** Fails if a write, such as "append to", would build on the files of an earlier run. */
  static void requireNoHistory(String write, Path path) {
    Notebooks.requireOwn(write, nameOf(path));
    if (lacksHistory(path)) {
      throw new IllegalArgumentException(
          String.format(
              "cannot %s '%s', because %s. To keep the data, use an absolute path %s. For scratch"
                  + " data, make the run's first write an overwrite of the whole dataset",
              write, nameOf(path), startsEmpty("the files"), SHARED_STORAGE));
    }
  }

  /** Like requireNoHistory, for a table that the catalog does not have. */
  static void requireNoHistoryOfTable(String write, String table, Path location) {
    if (lacksHistory(location)) {
      throw new IllegalArgumentException(
          String.format(
              "cannot %s %s, because %s. To keep tables, submit with --conf"
                  + " spark.hearth.tablesDir=DIR, where DIR is %s, or use a shared catalog"
                  + " (https://hearthd.github.io/hearth/operators/iceberg/). For a scratch table,"
                  + " first run DROP TABLE IF EXISTS, or save it with the mode overwrite",
              write, table, startsEmpty("the tables"), SHARED_STORAGE));
    }
  }

  private static String startsEmpty(String what) {
    return String.format(
        "each run of a %s job starts without %s of earlier runs",
        isSupervised() ? "supervised" : "scheduled", what);
  }

  private static boolean lacksHistory(Path path) {
    String name = nameOf(path);
    if (name == null || !recurs() || own.contains(name)) {
      return false;
    }
    if (!wasDeletedByPython(name) && !hasOnlyNewFiles(new File(FileServer.DIR, name))) {
      return true;
    }
    own.add(name);
    return false;
  }

  /** python/main.py records the absolute path of each call of shutil.rmtree. */
  private static boolean wasDeletedByPython(String name) {
    String path = new File(FileServer.DIR, name) + "/";
    try {
      byte[] record = Files.readAllBytes(new File(FileServer.DIR, ".hearth-deleted").toPath());
      return Stream.of(new String(record, UTF_8).split("\0"))
          .anyMatch(deleted -> !deleted.isEmpty() && path.startsWith(deleted + "/"));
    } catch (IOException e) { // there was no such call
      return false;
    }
  }

  /** Recognizes a dataset that this run has created without a SQL plan, for example with pandas. */
  private static boolean hasOnlyNewFiles(File dataset) {
    try (Stream<java.nio.file.Path> entries =
        Files.walk(dataset.toPath(), FileVisitOption.FOLLOW_LINKS)) {
      LongSummaryStatistics times =
          entries
              .filter(Files::isRegularFile)
              .mapToLong(file -> file.toFile().lastModified())
              .summaryStatistics();
      return times.getCount() > 0L
          && times.getMin() >= ManagementFactory.getRuntimeMXBean().getStartTime();
    } catch (IOException | UncheckedIOException e) { // it does not exist
      return false;
    }
  }

  /** Reports whether a path is in the driver's directory, or in its private temporary one. */
  static boolean endsWithJob(Path path) {
    boolean isLocal = path != null && "file".equals(path.toUri().getScheme());
    return nameOf(path) != null
        || (isLocal && path.toUri().getPath().startsWith(SharedDisks.tempDir() + "/"));
  }

  /**
   * Fails if the next run of a stream would lack the checkpoint that the program has named. A file
   * sink would then skip new batches, and any other lasting sink would get the old rows again.
   */
  static void requireLastingCheckpoint(Path checkpoint, boolean outputEndsWithJob) {
    if (!Project.isWatched()) {
      return; // a driver in client mode keeps its directory
    }
    String name = nameOf(checkpoint);
    if (name != null && isSupervised()) {
      throw new IllegalArgumentException(
          "the checkpoint of a supervised stream must not have the relative path '"
              + name
              + "', because a restarted driver has a new directory, and would read all input"
              + " again; set checkpointLocation to a directory on shared storage");
    }
    if (outputEndsWithJob) {
      return;
    }
    if (name != null) {
      throw new IllegalArgumentException(
          String.format(
              "the checkpoint '%s' ends with this job, but the stream's output may last, so the next"
                  + " run would drop or repeat rows. Set checkpointLocation to an absolute path %s,"
                  + " or to a temporary directory if no later run continues the stream",
              name, SHARED_STORAGE));
    }
    if (!endsWithJob(checkpoint)) {
      SharedDisks.require(checkpoint); // the next driver may run on an executor's host
    }
  }
}
