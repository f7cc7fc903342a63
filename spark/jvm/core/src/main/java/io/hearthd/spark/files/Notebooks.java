package io.hearthd.spark.files;

import java.io.File;
import java.net.URI;
import java.util.ArrayList;
import java.util.List;
import java.util.NavigableMap;
import java.util.NavigableSet;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.trees.TreePattern;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.apache.spark.sql.internal.SQLConf;

/**
 * Refuses what would give a notebook two versions of a dataset or a module (ADR 0046). The server's
 * directory outlives a notebook's Python, whose own code reads and deletes only the laptop's files.
 *
 * <p>Names are those of Project, and each method ignores a null name. In a job, nothing is refused.
 * All methods are safe for concurrent use.
 */
public final class Notebooks {
  /** The setting with which each Python process marks its sessions. Streams inherit it. */
  private static final String PROCESS = "spark.hearth.process";

  /** Matches the tag of a query that follows the edit of a module, whose name is URL-encoded. */
  private static final Pattern EDITED_TAG = Pattern.compile("hearth-edited-([^,]+)");

  /** The files on the user's machine, whether they were sent or not. */
  private static final NavigableSet<String> onLaptop = new TreeSet<>();

  /** Takes the place of a writer once the user's Python has tried to delete its dataset. */
  private static final String DELETED = "deleted";

  /** For each dataset, the process that has created or replaced it. */
  private static final NavigableMap<String, String> writers = new TreeMap<>();

  private Notebooks() {}

  public static synchronized void setOnLaptop(String path, boolean exists) {
    if (exists) {
      onLaptop.add(path);
    } else {
      onLaptop.remove(path);
    }
  }

  /** Fails if the user's machine has data where Spark is about to write. */
  static synchronized void requireNotOnLaptop(String name) {
    if (name == null || onLaptop.isEmpty()) {
      return;
    }
    List<String> rivals = Project.within(onLaptop, name);
    String dataset = name;
    int equals = name.indexOf('=');
    if (equals >= 0) { // a partition, whose siblings have the same key
      String key = name.substring(0, equals);
      rivals = new ArrayList<>(onLaptop.subSet(key + "=", key + ">")); // > follows =
      dataset = key.substring(0, Math.max(0, key.lastIndexOf('/')));
    }
    for (String path : rivals) {
      if (Project.belongsTo(path, dataset) && !Project.isHidden(new File(name).getName())) {
        throw twoVersions(name, "your machine has '" + Project.shown(path) + "'");
      }
    }
    for (String dir = new File(name).getParent(); dir != null; dir = new File(dir).getParent()) {
      if (onLaptop.contains(dir + Project.UNLISTED)) {
        throw twoVersions(name, "your '" + dir + "/' has too many files to check for that path");
      }
    }
  }

  private static IllegalStateException twoVersions(String name, String reason) {
    return new IllegalStateException(
        String.format(
            "cannot write to '%s', because %s. Spark writes on the cluster, so your Python would"
                + " still read your old version. Write to another path or to shared storage, or"
                + " first move or delete your version",
            name, reason));
  }

  /** Notes that the current query creates or replaces all that a path holds. */
  static synchronized void noteReplaced(String name) {
    if (name == null || Project.isHidden(new File(name).getName())) {
      return;
    }
    Project.within(writers.navigableKeySet(), name).forEach(writers::remove);
    if (!currentProcess().isEmpty()) {
      writers.put(name, currentProcess());
    }
  }

  /** Notes that a notebook takes a path to be deleted, although Spark's version is in place. */
  public static void noteDeletedOnLaptop(String name) {
    // Project calls this class with its own lock held.
    boolean isOutput = new File(FileServer.DIR, name).exists() && Project.datasetOf(name) != null;
    synchronized (Notebooks.class) {
      List<String> datasets = Project.within(writers.navigableKeySet(), name);
      if (isOutput) {
        datasets.add(name); // it may be only a partition
      }
      datasets.forEach(dataset -> writers.put(dataset, DELETED));
    }
  }

  /**
   * Fails if a write, such as "append to", would build on the output of another Python process, or
   * on what this one has deleted. A script that starts with shutil.rmtree believes both to be gone.
   * Tables are meant to outlive a process.
   */
  static synchronized void requireOwn(String write, String name) {
    if (name == null || currentProcess().isEmpty() || name.startsWith("spark-warehouse/")) {
      return;
    }
    if (!new File(FileServer.DIR, name).exists() && !name.contains("=")) {
      noteReplaced(name);
    }
    List<String> datasets = Project.within(writers.navigableKeySet(), name);
    for (String dir = name; dir != null; dir = new File(dir).getParent()) {
      if (writers.containsKey(dir)) {
        datasets.add(dir);
        break;
      }
    }
    for (String dataset : datasets) {
      if (!writers.get(dataset).equals(currentProcess())) {
        String writer =
            writers.get(dataset).equals(DELETED)
                ? "an earlier query"
                : "another Python process, such as an earlier run,";
        throw new IllegalStateException(
            String.format(
                "cannot %s '%s', because %s has written"
                    + " '%s' on your server, and deleting your own files does not delete that. Make"
                    + " the first write an overwrite, use shared storage, or discard all of Spark's"
                    + " output with connect(restart=True)",
                write, name, writer, dataset));
      }
    }
    writers.put(name, currentProcess());
  }

  private static String currentProcess() {
    return SQLConf.get().getConfString(PROCESS, "");
  }

  /**
   * Fails a query that would run Python after the edit of a module. A Python worker keeps what it
   * has imported, so no open would fail. A stream keeps the tags with which it has started.
   */
  static void requireCurrentModules(LogicalPlan plan) {
    Matcher edited = EDITED_TAG.matcher(Project.currentTags());
    if (edited.find() && runsPython(plan)) {
      Project.outdated(URI.create(edited.group(1)).getPath()).raise();
    }
  }

  private static boolean runsPython(LogicalPlan plan) {
    return plan.containsPattern(TreePattern.PYTHON_UDF())
        || plan.exists(
            node ->
                node instanceof DataSourceV2Relation
                    && ((DataSourceV2Relation) node)
                        .table()
                        .getClass()
                        .getName()
                        .endsWith(".PythonTable"));
  }
}
