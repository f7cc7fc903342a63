package io.hearthd.spark.agent;

import java.io.File;

/**
 * Loads the native compression libraries before Spark starts. Each unpacks itself into
 * java.io.tmpdir on first use. If the disk is full at that moment, its class stays unusable, and
 * fails tasks for as long as the JVM runs. LZ4 is not among them, because it falls back to Java.
 */
final class Codecs {
  /** More than either library needs. */
  private static final long LIBRARY_BYTES = 2L << 20;

  private Codecs() {}

  static void load() {
    load("com.github.luben.zstd.Zstd");
    load("org.xerial.snappy.Snappy");
  }

  private static void load(String name) {
    try {
      Class.forName(name);
    } catch (ClassNotFoundException e) {
      // A custom build of Spark may lack it.
    } catch (Error e) {
      File dir = new File(System.getProperty("java.io.tmpdir"));
      // Snappy's error omits the cause.
      if (dir.isDirectory() && dir.getUsableSpace() < LIBRARY_BYTES) {
        System.err.println(
            "Error: cannot unpack " + name + " in " + dir + ": No space left on device");
        System.exit(1);
      }
      System.err.println("WARNING: Hearth: tasks that use " + name + " will fail: " + e);
    }
  }
}
