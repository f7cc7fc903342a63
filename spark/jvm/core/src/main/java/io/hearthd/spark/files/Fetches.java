package io.hearthd.spark.files;

import io.hearthd.spark.Directories;
import java.io.FileOutputStream;
import java.io.IOException;
import java.nio.charset.StandardCharsets;

/**
 * Records when Spark fetches or unpacks its inputs, so that the worker does not take the files of
 * those periods for the job's output. Package leftfiles reads the record.
 */
public final class Fetches {
  private Fetches() {}

  public static void begin() {
    append("begin " + System.currentTimeMillis() + "\n");
  }

  public static void end() {
    append("end " + (System.currentTimeMillis() + 1) + "\n");
  }

  private static void append(String line) {
    try (FileOutputStream out = new FileOutputStream(Directories.own(".hearth-fetches"), true)) {
      out.write(line.getBytes(StandardCharsets.UTF_8));
    } catch (IOException e) { // the disk is full, which the fetch will report
    }
  }
}
