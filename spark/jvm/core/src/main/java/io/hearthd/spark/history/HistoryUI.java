package io.hearthd.spark.history;

import io.hearthd.spark.relay.Relay;
import io.hearthd.spark.shim.Shims;
import java.io.File;
import java.io.FileInputStream;
import java.io.FileNotFoundException;
import java.io.IOException;
import java.io.InputStream;
import java.net.InetAddress;
import java.net.URI;
import java.util.Timer;
import java.util.TimerTask;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.spark.SparkConf;
import org.apache.spark.deploy.history.EventLogFileReader;
import org.apache.spark.deploy.history.FsHistoryProvider;
import org.apache.spark.deploy.history.HistoryServer;
import org.apache.spark.deploy.history.HistoryServer$;
import scala.Option;
import scala.Tuple2;

/**
 * Runs Spark's own History Server for one application on loopback, behind Relay.java, and exits
 * with 0 once it is idle. The arguments are the application's ID, the idle timeout in ms, and the
 * URL of the directory with the event log, unless the worker has copied that from the archive.
 */
public final class HistoryUI {
  /** launch.EventLogCopy. */
  private static final File ARCHIVED = new File(".hearth-events-copy");

  private static final int LISTING_TIMEOUT_MS = 300000;
  private static final long MIN_START_TIMEOUT_MS = 600000L;

  private HistoryUI() {}

  public static void main(String[] args) {
    try {
      SparkConf site = new SparkConf();
      Timer watchdog = new Timer(true);
      watchdog.schedule(
          new StartTimeout(), Math.max(MIN_START_TIMEOUT_MS, Long.parseLong(args[1])));
      File dir = new File(System.getProperty("java.io.tmpdir"), "events"); // removed after the exit
      dir.mkdir();
      String notice = copyLog(args[0], args.length > 2 ? args[2] : null, dir, site);
      Requests.configure(Relay.deriveToken(), notice);
      Relay.sparkPort = startSpark(args[0], dir, site);
      int port = new Relay().listen(site.get("spark.driver.bindAddress"));
      watchdog.cancel();
      Requests.markBusy();
      // For HistoryPort in package spark/connect.
      System.out.println("The History Server listens on port " + port);
      while (Requests.idleMs() < Long.parseLong(args[1])) {
        Thread.sleep(500L);
      }
    } catch (Throwable e) {
      // The worker reports this line as the reason.
      System.err.print("Exception in thread \"main\" ");
      e.printStackTrace();
      System.exit(1);
    }
    System.exit(0);
  }

  /** Ends a server that hangs on its storage. It would never become idle, and so never yield. */
  static class StartTimeout extends TimerTask {
    @Override
    public void run() {
      System.err.println(
          "Exception in thread \"main\" java.util.concurrent.TimeoutException: the event log was"
              + " not loaded in time: check its storage, or raise spark.history_idle_timeout");
      Runtime.getRuntime().halt(1); // Hadoop's shutdown hook could hang too
    }
  }

  /**
   * Writes the application's events to dir. Spark sees no other application, and never the
   * original. Returns what the log lacks, or "".
   */
  private static String copyLog(String app, String url, File dir, SparkConf site) throws Exception {
    Events events = new Events(app, new File(dir, app));
    if (url == null) {
      InputStream in = new FileInputStream(ARCHIVED);
      ARCHIVED.delete();
      events.copy(in);
    } else {
      Path parent = new Path(new URI(url));
      FileSystem fs = parent.getFileSystem(Shims.storage().hadoopConf(site));
      for (FileStatus file : Shims.sequences().eventLogFiles(find(fs, parent, app))) {
        events.copy(EventLogFileReader.openEventLog(file.getPath(), fs));
      }
    }
    if (events.out == null) {
      throw new IOException(
          "the event log has no events of "
              + app
              + ": they were lost, or deleted to stay within the size limits");
    }
    events.out.close();
    return events.describeMissing();
  }

  /**
   * Tries the names that Spark gives a log. The directory may be too large to list, or forbid it.
   */
  private static EventLogFileReader find(FileSystem fs, Path dir, String app) throws IOException {
    for (String name :
        new String[] {
          "eventlog_v2_" + app, app, app + ".zstd", app + ".lz4", app + ".snappy", app + ".lzf"
        }) {
      for (Path path : new Path[] {new Path(dir, name), new Path(dir, name + ".inprogress")}) {
        if (fs.exists(path)) {
          return EventLogFileReader.apply(fs, path).get();
        }
      }
    }
    throw new FileNotFoundException(
        "this worker finds no event log of "
            + app
            + " in "
            + dir
            + ": spark.eventLog.dir must be storage that the owner can read on the workers");
  }

  /** Returns the server's port once it has loaded the application. */
  private static int startSpark(String app, File dir, SparkConf site) throws Exception {
    // The site's spark.history settings are meant for another server.
    SparkConf conf = new LoopbackConf();
    for (Tuple2<String, String> property : site.getAll()) {
      if (property._1().matches("spark\\.(.*ui\\.(retained|timeline).*|redaction\\..*)")) {
        conf.set(property._1(), property._2());
      }
    }
    conf.set("spark.history.fs.logDirectory", dir.toURI().toString());
    conf.set("spark.ui.filters", Shims.historyFilter());
    System.clearProperty("spark.ui.proxyBase");
    FsHistoryProvider provider = new FsHistoryProvider(conf);
    provider.checkForLogs(); // reads them in the background
    HistoryServer server =
        new HistoryServer(conf, provider, HistoryServer$.MODULE$.createSecurityManager(conf), 0);
    server.bind();
    for (int waitedMs = 0;
        provider.getApplicationInfo(app).isEmpty() && waitedMs < LISTING_TIMEOUT_MS;
        waitedMs += 20) {
      Thread.sleep(20L);
    }
    server.withSparkUI(app, Option.empty(), ui -> ui);
    return server.boundPort();
  }

  /** Spark takes the address of its web server only from the environment. */
  static class LoopbackConf extends SparkConf {
    LoopbackConf() {
      super(false);
    }

    @Override
    public String getenv(String name) {
      return name.equals("SPARK_LOCAL_IP")
          ? InetAddress.getLoopbackAddress().getHostAddress()
          : System.getenv(name);
    }
  }
}
