package io.hearthd.spark.driver;

import io.hearthd.spark.Directories;
import java.io.File;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import org.apache.spark.SparkConf;
import org.apache.spark.deploy.PythonRunner;

/** Runs a Python program through Hearth's script, which ends it after a failure. */
public final class PythonMain {
  /** The worker writes the script, except for stock Spark. */
  private static final File SCRIPT = Directories.own(".hearth-main.py");

  private PythonMain() {}

  /** Returns the main class to run in place of the one that SparkSubmit has chosen. */
  static String insteadOf(String mainClass) {
    boolean isPython = mainClass.equals(PythonRunner.class.getName());
    return isPython && SCRIPT.exists() ? PythonMain.class.getName() : mainClass;
  }

  /** The arguments are PythonRunner's: the program, its --py-files, and its own arguments. */
  public static void main(String[] args) {
    List<String> changed = new ArrayList<>(Arrays.asList(args));
    changed.set(0, SCRIPT.toURI().toString());
    changed.add(2, PythonRunner.formatPath(args[0], false));
    SparkConf submitted = new SparkConf(); // SparkSubmit has set the system properties
    LocalMaster master = new LocalMaster(submitted);
    if (submitted.contains(LocalMaster.SUBMITTED)) {
      ProgramContext.install(submitted, master);
    }
    boolean failed = true;
    try {
      PythonRunner.main(changed.toArray(new String[0]));
      failed = false;
    } finally {
      if (failed) {
        master.offerDriver();
      }
    }
  }
}
