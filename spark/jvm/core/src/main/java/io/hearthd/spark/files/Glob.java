package io.hearthd.spark.files;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import org.apache.hadoop.fs.GlobExpander;
import org.apache.hadoop.fs.GlobPattern;

/** Tells whether a reader of one of Hadoop's globs would get to a file that is not on the disk. */
final class Glob {
  /** For each alternative of the glob, an array with a pattern for each part of the path. */
  private final List<GlobPattern[]> alternatives = new ArrayList<>();

  Glob(String absolute) throws IOException {
    for (String alternative : GlobExpander.expand(absolute)) {
      String[] parts = alternative.split("/");
      GlobPattern[] patterns = new GlobPattern[parts.length];
      for (int i = 0; i < parts.length; i++) {
        patterns[i] = new GlobPattern(parts[i]);
      }
      alternatives.add(patterns);
    }
  }

  /** Takes an absolute path. A reader also lists each directory that matches. */
  boolean reaches(String path) {
    String[] parts = path.split("/");
    for (GlobPattern[] patterns : alternatives) {
      if (reaches(patterns, parts, path.endsWith(Names.UNLISTED))) {
        return true;
      }
    }
    return false;
  }

  private static boolean reaches(GlobPattern[] patterns, String[] parts, boolean isUnlisted) {
    int known = isUnlisted ? parts.length - 1 : parts.length;
    for (int i = 0; i < known; i++) {
      boolean hasPattern = i < patterns.length;
      if (hasPattern && !patterns[i].matches(parts[i])) {
        return false;
      }
      boolean isNamed = hasPattern && !patterns[i].hasWildcard();
      if (!isNamed && Names.isHidden(parts[i])) {
        return false;
      }
    }
    return isUnlisted || known >= patterns.length;
  }
}
