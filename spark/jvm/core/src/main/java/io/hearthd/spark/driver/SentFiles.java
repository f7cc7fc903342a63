package io.hearthd.spark.driver;

import java.io.File;
import java.util.ArrayList;
import java.util.List;
import java.util.Properties;
import java.util.regex.Pattern;

/**
 * Protects the names of the files that came with the submission. SparkSubmit takes a "#" for the
 * start of a fragment, splits lists at commas, and expands the entries of spark.files as Hadoop
 * globs, in which a colon is an error. SparkContext takes an escaped URI as it is.
 */
final class SentFiles {
  static final String PROPERTY = "spark.files";

  private static final Pattern MISREAD = Pattern.compile("[,#:*?\\[\\]{}\\\\]");

  private SentFiles() {}

  static String uriOf(File file) {
    return file.toPath()
        .toAbsolutePath()
        .normalize()
        .toFile()
        .toURI()
        .toString()
        .replace(",", "%2C");
  }

  /**
   * Returns the URI of a sent file whose name SparkSubmit would misread, and otherwise location.
   */
  static String protect(String location) {
    boolean misread = location.startsWith("./") && MISREAD.matcher(location).find();
    return misread && new File(location).isFile() ? uriOf(new File(location)) : location;
  }

  /** Removes such files from spark.files, and returns their URIs. See sparkconf.SentEntry. */
  static List<String> takeMisread(Properties properties) {
    List<String> kept = new ArrayList<>();
    List<String> taken = new ArrayList<>();
    for (String entry : properties.getProperty(PROPERTY, "").split(",")) {
      String name =
          new File(entry).exists() ? entry : entry.replace("%2C", ",").replace("%23", "#");
      String location = protect(name);
      if (location.equals(name)) {
        kept.add(entry);
      } else {
        taken.add(location);
      }
    }
    if (!taken.isEmpty()) {
      properties.remove(PROPERTY);
      if (!kept.isEmpty()) {
        properties.setProperty(PROPERTY, String.join(",", kept));
      }
    }
    return taken;
  }
}
