package io.hearthd.spark.driver;

import io.hearthd.spark.Directories;
import java.io.IOException;
import java.io.PrintWriter;

/**
 * Notes a thread of the program that has died of an exception, in the format of {@link
 * FailedParts}. main.py writes the same file for a thread of Python.
 */
final class FailedThreads implements Thread.UncaughtExceptionHandler {
  private FailedThreads() {}

  /** Leaves an agent's handler in place. The program can still set its own. */
  static void install() {
    if (Thread.getDefaultUncaughtExceptionHandler() == null) {
      Thread.setDefaultUncaughtExceptionHandler(new FailedThreads());
    }
  }

  @Override
  public void uncaughtException(Thread thread, Throwable error) {
    // This is what the JVM prints without a handler.
    System.err.print("Exception in thread \"" + thread.getName() + "\" ");
    error.printStackTrace();
    if (thread.isDaemon()) { // such as those of Spark's pools, which replace them
      return;
    }
    try (PrintWriter out = new PrintWriter(Directories.own(".hearth-failed-thread"), "UTF-8")) {
      out.println("the thread " + thread.getName() + " has died");
      error.printStackTrace(out);
    } catch (IOException e) { // such as a full disk; the log still has the error
      return;
    }
  }
}
