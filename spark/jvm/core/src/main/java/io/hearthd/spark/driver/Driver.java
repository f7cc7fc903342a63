package io.hearthd.spark.driver;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.hearthd.spark.Directories;
import io.hearthd.spark.StockSpark;
import io.hearthd.spark.TestedSeries;
import io.hearthd.spark.shim.Shims;
import java.io.File;
import java.io.FileInputStream;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.Reader;
import java.nio.file.Files;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Properties;
import org.apache.spark.SparkUserAppException;

/** The main class of a cluster-mode driver. */
public final class Driver {
  private Driver() {}

  /**
   * The arguments are "prepare" or "run", the properties file, and the arguments of spark-submit.
   * "prepare" only fills the driver's directory, for a JVM that needs the files on its class path.
   */
  public static void main(String[] args) throws IOException {
    Properties properties = load(args[1]);
    SentFiles.takeMisread(properties);
    SentFiles.locate(properties);
    if (Directories.hasChdir() && !Directories.isReadOnly()) {
      recordWorkingDirectory();
    }
    String[] submitArgs = withProperties(properties, Arrays.asList(args).subList(2, args.length));
    chooseIvyHome();
    requireShims();
    if (!StockSpark.isChosen(properties.getProperty(StockSpark.PROPERTY, ""))) {
      PackageProxy.install();
      FailedThreads.install();
    }
    ClusterSubmit driver = new ClusterSubmit();
    if (args[0].equals("prepare")) {
      ClusterSubmit.prepareDirectory(driver.parseArguments(submitArgs));
      System.exit(0); // a file system may have started threads
    }
    try {
      driver.doSubmit(submitArgs);
    } catch (Throwable e) {
      if (e instanceof SparkUserAppException) {
        System.exit(((SparkUserAppException) e).exitCode());
      }
      fail(e);
    }
  }

  /**
   * Reports an exception of the application's main method as the JVM would, and then exits, as on
   * YARN. The JVM itself would wait for the application's other threads, possibly for ever.
   */
  private static void fail(Throwable e) {
    Thread main = Thread.currentThread();
    try {
      main.getUncaughtExceptionHandler().uncaughtException(main, e);
    } finally {
      System.exit(1);
    }
  }

  /** Lets package proclog recognize a relative path in an error, which Spark has made absolute. */
  private static void recordWorkingDirectory() throws IOException {
    byte[] path = System.getProperty("user.dir").getBytes(UTF_8);
    Files.write(Directories.own(".hearth-working-dir").toPath(), path);
  }

  private static void requireShims() {
    try {
      Shims.link();
    } catch (IllegalStateException e) {
      // The worker reports this line as the reason.
      System.err.println(
          "Error: Hearth cannot start a driver with Spark "
              + TestedSeries.installedVersion()
              + ": upgrade Hearth, or choose another release with --spark-version ("
              + e.getMessage()
              + ")");
      System.exit(1);
    }
  }

  /**
   * Lets --packages work for an account without a usable home on this worker. spark.jars.ivy
   * overrides it.
   */
  private static void chooseIvyHome() {
    if (System.getProperty("ivy.home") == null
        && !new File(System.getProperty("user.home")).canWrite()) {
      System.setProperty("ivy.home", new File(ClusterSubmit.DOWNLOADS, "ivy").getAbsolutePath());
    }
  }

  private static Properties load(String file) throws IOException {
    Properties properties = new Properties();
    // The worker removes the second file when the driver exits. See model.EnvSecretProperties.
    for (String name : new String[] {file, System.getenv("HEARTH_SECRET_PROPERTIES")}) {
      if (name != null) {
        try (Reader in = new InputStreamReader(new FileInputStream(name), UTF_8)) {
          properties.load(in);
        }
      }
    }
    return properties;
  }

  /** Passes the properties as options, because Spark trims the values in a properties file. */
  private static String[] withProperties(Properties properties, List<String> rest) {
    List<String> args = new ArrayList<>();
    for (Object key : properties.keySet()) {
      args.add("--conf");
      args.add(key + "=" + properties.get(key));
    }
    int application = args.size();
    args.addAll(rest);
    while (application < args.size() && args.get(application).startsWith("--")) {
      application += 2;
    }
    if (application < args.size()) {
      args.set(application, SentFiles.protect(args.get(application)));
    }
    return args.toArray(new String[0]);
  }
}
