package io.hearthd.spark.files;

import java.io.File;
import java.util.ArrayList;
import java.util.List;
import java.util.NavigableSet;

/**
 * Functions on names. A name is a path relative to a job's directory, without a slash at its end.
 * The directory itself has the empty name.
 */
public final class Names {
  /** Ends the name of a directory whose contents the client has not listed. */
  static final String UNLISTED = "/**";

  private Names() {}

  /** Returns the name of an absolute path, or null if that lies outside the directory. */
  static String relative(File directory, String absolute) {
    String top = directory.getPath();
    if (absolute.equals(top)) {
      return "";
    }
    return absolute.startsWith(top + "/") ? absolute.substring(top.length() + 1) : null;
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
}
