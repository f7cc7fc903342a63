package io.hearthd.spark.files;

import java.io.FileOutputStream;
import java.io.IOException;

/**
 * Records when Spark fetches or unpacks its inputs, so that the worker does not take the files of
 * those periods for the job's output. Package leftfiles reads the record.
 */
public class Fetches {
  public static void begin() {
    append("begin " + System.currentTimeMillis() + "\n");
  }

  public static void end() {
    append("end " + (System.currentTimeMillis() + 1) + "\n");
  }

  private static void append(String line) {
    try {
      FileOutputStream out = new FileOutputStream(".hearth-fetches", true);
      try {
        out.write(line.getBytes("UTF-8"));
      } finally {
        out.close();
      }
    } catch (IOException e) { // the disk is full, which the fetch will report
    }
  }
}
