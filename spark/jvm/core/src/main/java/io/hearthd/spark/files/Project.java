package io.hearthd.spark.files;

import io.hearthd.spark.Directories;
import java.io.File;
import java.io.FileOutputStream;
import java.io.IOError;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.util.ArrayList;
import java.util.List;
import java.util.NavigableMap;
import java.util.NavigableSet;
import java.util.TreeMap;
import java.util.TreeSet;
import org.apache.hadoop.fs.Path;
import org.apache.spark.SparkContext;
import org.apache.spark.unsafe.Platform;

/**
 * Knows where the driver's directory differs from the project on the user's machine, so that Spark
 * never takes a part of a dataset, or an old version, for the whole (ADR 0045). It also records the
 * datasets that Spark writes there.
 *
 * <p>A name is a path relative to the directory, without a slash at its end. The directory itself
 * has the empty name. All methods are safe for concurrent use.
 */
public final class Project {
  /** Ends the name of a directory whose contents the client has not listed. */
  public static final String UNLISTED = "/**";

  /** Starts the tag with which a notebook's query names the version of its project. */
  private static final String VERSION_TAG = "hearth-project-";

  /** Package leftfiles reads this record. */
  private static final String DATASETS_FILE = ".hearth-datasets";

  /** The files that were not sent. */
  private static final NavigableSet<String> leftOut = new TreeSet<>();

  /** For each file that has changed on a notebook's machine, the version that has changed it. */
  private static final NavigableMap<String, Long> changed = new TreeMap<>();

  /** The directories that Spark has written, and that lack nothing. */
  private static final NavigableSet<String> datasets = new TreeSet<>();

  /** The directory has all changes up to this version. */
  private static long copiedVersion;

  private static volatile SparkContext context;

  private Project() {}

  /**
   * It is no Exception, because Spark wraps those in an AnalysisException, and programs take that
   * for "there is no data yet". It is no Error either, because Spark expands globs in a Scala
   * Future, which wraps an Error in an Exception.
   */
  public static final class IncompleteInputError extends Throwable {
    private static final long serialVersionUID = 1L;

    IncompleteInputError(String message) {
      super(message);
    }

    /** Throws this, although Hadoop's and Spark's methods do not declare it. */
    void raise() {
      Platform.throwException(this);
    }
  }

  /** Reads a job's list of left-out files. A program may start several contexts. */
  static synchronized void start(SparkContext newContext) throws IOException {
    File list = new File(FileServer.DIR, ".hearth/left-out");
    if (context == null && list.exists()) {
      for (String line : Files.readAllLines(list.toPath())) {
        if (!line.isEmpty() && !line.endsWith("/")) {
          leftOut.add(line);
        }
      }
    }
    context = newContext;
  }

  /** Reports whether the plugin runs, without which this class does not hear of Spark's writes. */
  public static synchronized boolean isWatched() {
    return context != null;
  }

  /** Resolves a path as Spark's readers and writers do. */
  static Path qualify(Path path) {
    if (path.toUri().getScheme() != null && path.isAbsolute()) {
      return path;
    }
    try {
      return path.getFileSystem(context.hadoopConfiguration()).makeQualified(path);
    } catch (IOException e) {
      throw new IOError(e);
    }
  }

  /** Returns the name of an absolute path, or null if that lies outside the directory. */
  static String nameOf(String absolute) {
    String dir = FileServer.DIR.getPath();
    if (absolute.equals(dir)) {
      return "";
    }
    return absolute.startsWith(dir + "/") ? absolute.substring(dir.length() + 1) : null;
  }

  // Checks. Each ignores a null name.

  /** Fails if a reader of a file or directory would miss a file that the driver does not have. */
  static synchronized void requireComplete(String name) {
    if (name == null) {
      return;
    }
    for (String path : leftOutAt(name)) {
      if (belongsTo(path, name) && !isReplaced(name) && !isReplaced(path)) {
        notSent(path, name).raise();
      }
    }
    if (!changed.isEmpty() && !isStream() && isEmptyOnDisk(name)) {
      requireVersion(name, copiedVersion);
    }
  }

  /** Like requireComplete, but a notebook's query also fails if it would use an outdated file. */
  static synchronized void requireCurrent(String name) {
    requireComplete(name);
    if (name == null || changed.isEmpty() || isStream()) {
      return;
    }
    String tags = currentTags();
    int start = tags.indexOf(VERSION_TAG);
    if (start >= 0) { // a foreachBatch function's queries have no such tag
      requireVersion(
          name, Long.parseLong(tags.substring(start + VERSION_TAG.length()).split(",")[0]));
    }
  }

  /** Returns the tags of this thread's query, separated by commas. */
  static String currentTags() {
    return String.valueOf(context.getLocalProperty("spark.job.tags"));
  }

  /** Fails if a glob, given as an absolute path, would overlook a file. */
  static synchronized void requireMatches(String glob) throws IOException {
    Glob pattern = new Glob(glob);
    for (String path : leftOut) {
      boolean isLacking = pattern.reaches(path) && !isReplaced(path);
      if (isLacking && !isOverwrittenPartOf(path, nameOf(glob))) {
        notSent(path, String.valueOf(new File(path).getParent())).raise();
      }
    }
    for (String path : changed.keySet()) {
      boolean isNew = changed.get(path) > copiedVersion && !onDisk(path);
      if (isNew && !isStream() && pattern.reaches(path)) {
        outdated(path).raise();
      }
    }
  }

  /** Reports whether the user's machine may have a file or directory that the driver lacks. */
  public static synchronized boolean isMissing(String name) {
    if (name == null || onDisk(name)) {
      return false;
    }
    return !leftOutAt(name).isEmpty() || !changedAt(name, copiedVersion).isEmpty();
  }

  private static void requireVersion(String name, long version) {
    for (String path : changedAt(name, version)) {
      if (belongsTo(path, name)) {
        outdated(path).raise();
      }
    }
  }

  /** Names the most that is missing within a dataset, so that one --include is usually enough. */
  private static IncompleteInputError notSent(String file, String dataset) {
    String path = file;
    while (path.startsWith(dataset + "/") && !onDisk(new File(path).getParent())) {
      path = new File(path).getParent();
    }
    return new IncompleteInputError(
        "'"
            + shown(path)
            + "' was not sent with the project, so the cluster's copy of this data is incomplete;"
            + " use --include (include= in Python), or shared storage");
  }

  static IncompleteInputError outdated(String path) {
    return new IncompleteInputError(
        "'"
            + shown(path)
            + "' has changed on your machine since this session began; call connect() again");
  }

  static String shown(String path) {
    return path.endsWith(UNLISTED) ? path.substring(0, path.length() - 2) : path;
  }

  private static boolean isStream() {
    return context.getLocalProperty("sql.streaming.queryId") != null;
  }

  private static boolean onDisk(String name) {
    return new File(FileServer.DIR, name).exists();
  }

  private static boolean isEmptyOnDisk(String name) {
    String[] entries = new File(FileServer.DIR, name).list();
    return entries == null ? !onDisk(name) : entries.length == 0;
  }

  private static List<String> leftOutAt(String name) {
    return entriesAt(leftOut, name);
  }

  /**
   * A file that the program has written itself, as with pandas, replaces the user's version. One
   * that it has only appended to does not, and changes.py marks those.
   */
  private static boolean isReplaced(String name) {
    return new File(FileServer.DIR, name).isFile()
        && !new File(FileServer.DIR, ".hearth/appended/" + name).isFile();
  }

  private static List<String> changedAt(String name, long afterVersion) {
    List<String> paths = new ArrayList<>();
    for (String path : entriesAt(changed.navigableKeySet(), name)) {
      if (changed.get(path) > afterVersion) {
        paths.add(path);
      }
    }
    return paths;
  }

  /** Returns the entries at or below a name, and any unlisted directory that may hide it. */
  private static List<String> entriesAt(NavigableSet<String> entries, String name) {
    List<String> found = within(entries, name);
    for (String dir = new File(name).getParent(); dir != null; dir = new File(dir).getParent()) {
      if (entries.contains(dir + UNLISTED) && !isOverwrittenPartOf(dir + UNLISTED, name)) {
        found.add(dir + UNLISTED);
      }
    }
    return found;
  }

  private static boolean isOverwrittenPartOf(String entry, String name) {
    return entry.endsWith(UNLISTED) && name != null && datasetOf(name) != null;
  }

  /** Returns the paths of a sorted set that are a name, or lie below it. */
  public static List<String> within(NavigableSet<String> paths, String name) {
    if (name.isEmpty()) {
      return new ArrayList<>(paths);
    }
    List<String> found = new ArrayList<>(paths.subSet(name + "/", name + "0")); // 0 follows /
    if (paths.contains(name)) {
      found.add(name);
    }
    return found;
  }

  /** Reports whether a path matters to a reader of a directory that contains it. */
  public static boolean belongsTo(String path, String dir) {
    if (path.length() <= dir.length() || !path.startsWith(dir)) {
      return true; // the path itself, or an unlisted parent
    }
    for (String part : path.substring(dir.length()).split("/")) {
      if (isHidden(part) && !part.equals("_delta_log") && !part.equals("_spark_metadata")) {
        return false;
      }
    }
    return true;
  }

  /** Reports whether Spark skips an entry when it lists a dataset. */
  static boolean isHidden(String base) {
    return base.startsWith(".") || (base.startsWith("_") && !base.contains("="));
  }

  // What Spark does.

  /** Notes that Spark is about to add to a dataset, which must be complete and current. */
  static synchronized void beginWrite(String name) throws IOException {
    Notebooks.requireNotOnLaptop(name);
    requireCurrent(name);
    addDataset(name);
  }

  /** Notes that the program has deleted a path, so the user's version no longer matters. */
  static synchronized void noteDeleted(String name) {
    within(leftOut, name).forEach(leftOut::remove);
    within(changed.navigableKeySet(), name).forEach(changed::remove);
  }

  /** Records a directory that a download must treat as a whole, except for dot directories. */
  public static synchronized void addDataset(String name) throws IOException {
    if (name == null || name.isEmpty() || datasetOf(name) != null) {
      return;
    }
    if (!("/" + name).contains("/.")) {
      record("+" + name);
      datasets.add(name);
    }
  }

  /** Returns the outermost dataset that is or contains a name, or null. */
  public static synchronized String datasetOf(String name) {
    String outermost = null;
    for (String dir = name; dir != null; dir = new File(dir).getParent()) {
      if (datasets.contains(dir)) {
        outermost = dir;
      }
    }
    return outermost;
  }

  private static void record(String line) throws IOException {
    if (line.contains("\n")) {
      return; // a download treats it as separate files
    }
    try (FileOutputStream out = new FileOutputStream(Directories.own(DATASETS_FILE), true)) {
      out.write((line + "\n").getBytes(StandardCharsets.UTF_8));
    }
  }

  // What a notebook reports, through ProjectMirror.

  /** Notes that the directory lacks the user's version of a file. */
  public static synchronized void markChanged(String path, long version) {
    changed.put(path, version);
  }

  /** Notes that the directory has the user's version of a file, without any copying. */
  public static synchronized void markEqual(String path) {
    leftOut.remove(path);
    if (changed.containsKey(path) && changed.get(path) > copiedVersion) {
      changed.remove(path);
    }
  }

  public static synchronized void setLeftOut(String path, boolean isLeftOut) {
    if (isLeftOut) {
      leftOut.add(path);
    } else {
      leftOut.remove(path);
    }
  }

  public static synchronized List<String> leftOutFiles() {
    return leftOutAt("");
  }

  /** Returns the files whose changes have not been copied. */
  public static synchronized List<String> pendingChanges() {
    return changedAt("", copiedVersion);
  }

  public static synchronized void markCopied(long version) {
    copiedVersion = version;
  }

  /** Notes that a directory is the user's again. */
  public static synchronized void removeDataset(String name) throws IOException {
    for (String dataset : within(datasets, name)) {
      record("-" + dataset);
      datasets.remove(dataset);
    }
  }
}
