package io.hearthd.spark;

import java.io.IOException;
import java.io.InputStream;
import java.util.Arrays;
import java.util.List;
import java.util.Properties;

/** The series of Spark that Hearth is tested with. It loads none of Spark's classes. */
public final class TestedSeries {
  private static final List<String> SERIES =
      Arrays.asList("3.4", "3.5", "4.0", "4.1", "4.2", "4.3");

  private TestedSeries() {}

  /** Takes a release, such as "4.1.4" or a vendor's "3.5.1-amzn-0". */
  public static boolean includes(String version) {
    return SERIES.contains(version.replaceFirst("^(\\d+\\.\\d+).*", "$1"));
  }

  /** Returns the release on the class path, or "unknown". */
  public static String installedVersion() {
    Properties build = new Properties();
    try (InputStream in = ClassLoader.getSystemResourceAsStream("spark-version-info.properties")) {
      if (in != null) {
        build.load(in);
      }
    } catch (IOException e) {
      return "unknown";
    }
    return build.getProperty("version", "unknown");
  }
}
