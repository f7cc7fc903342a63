package io.hearthd.spark.stages;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.hearthd.spark.Directories;
import java.io.IOException;
import java.nio.file.Files;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Finds the line of the user's code that has started a stage, such as "etl.py:9". */
final class CallSite {
  /** main.py keeps the line at which a Python program waits for Spark in this file. */
  private static final String PYTHON_LINE = ".hearth-python-line";

  private static final Pattern SHORT_FORM =
      Pattern.compile("\\w+ at (?:.*/)?([^/]{1,100}\\.\\w+:[1-9]\\d*)");

  /** Spark names these files if one of its own threads, or Py4J, has made the call. */
  private static final Pattern INTERNAL =
      Pattern.compile(
          "(\\w*Accessor\\w*|Method|FutureTask|CompletableFuture|ThreadPoolExecutor|Thread|SqlFile)"
              + "\\.java:.*");

  private CallSite() {}

  /** Returns the user's line in a text such as "collect at /app/etl.py:9", or "". */
  static String lineIn(String shortForm) {
    Matcher site = SHORT_FORM.matcher(shortForm == null ? "" : shortForm);
    return site.matches() && !INTERNAL.matcher(site.group(1)).matches() ? site.group(1) : "";
  }

  /** Returns the line at which the Python program is waiting now, or "". */
  static String ofPython() {
    try {
      return lineIn(
          "call at "
              + new String(Files.readAllBytes(Directories.own(PYTHON_LINE).toPath()), UTF_8));
    } catch (IOException e) { // it is not a Python program
      return "";
    }
  }
}
