package io.hearthd.spark.connect;

import io.hearthd.spark.Directories;
import io.hearthd.spark.files.JobDirectory;
import java.io.File;
import java.nio.file.Files;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;

/** Finds what queries have written to the server's directory, whichever API they have used. */
final class ProjectOutput {
  /** Matches what the worker and Spark keep there. CatalogWatch reports the warehouse's tables. */
  private static final String OWN_FILES =
      "std(out|err)([.-].*)?|hearth-.*|derby\\.log|metastore_db|spark-warehouse";

  private static final int MAX_PATHS = 100;

  private final long sinceMs;
  private final Set<String> known;
  private final Set<String> found = new TreeSet<>();

  /** The search skips what was last written before sinceMs, and the paths that are known. */
  ProjectOutput(long sinceMs, List<String> known) {
    this.sinceMs = sinceMs;
    this.known = new HashSet<>(known);
  }

  /** Returns datasets, and the files that belong to none. */
  Set<String> find() {
    if (!Directories.hasChdir()) { // that directory is the user's, and has nothing to download
      search("");
    }
    return found;
  }

  /** Takes an empty prefix, or one that ends with a slash. */
  private void search(String prefix) {
    String[] bases = new File("./" + prefix).list();
    if (bases == null) { // a query has just deleted it
      return;
    }
    for (String base : bases) {
      String name = prefix + base;
      boolean isOwn =
          (prefix.isEmpty() && base.matches(OWN_FILES)) || name.startsWith("artifacts/spark-");
      if (!isOwn && !base.startsWith(".") && !base.equals("__pycache__") && !known.contains(name)) {
        examine(name);
      }
    }
  }

  private void examine(String name) {
    File file = new File(name);
    String dataset = JobDirectory.CURRENT.datasetOf(name);
    if (ProjectMirror.isCopy(name) && !name.equals(dataset)) {
      return; // without a system call, because this runs after every command
    }
    if (found.size() == MAX_PATHS || (dataset != null && found.contains(dataset))) {
      return;
    }
    // A stream that has just started has created only directories.
    boolean counts = file.isFile() || (dataset != null && !ProjectMirror.isCopy(name + "/"));
    if (counts && file.lastModified() >= sinceMs) {
      found.add(dataset == null ? name : dataset);
    } else if (file.isDirectory() && !Files.isSymbolicLink(file.toPath())) {
      search(name + "/");
    }
  }
}
