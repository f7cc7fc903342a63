package io.hearthd.spark.history;

import com.fasterxml.jackson.core.JsonFactory;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.core.JsonToken;
import io.hearthd.spark.relay.Relay;
import io.hearthd.spark.shim.Shims;
import java.io.*;
import java.net.InetAddress;
import java.net.URI;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Timer;
import java.util.TimerTask;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.spark.SparkConf;
import org.apache.spark.deploy.history.*;
import org.apache.spark.scheduler.SparkListenerEvent;
import scala.Option;
import scala.Tuple2;
import scala.runtime.AbstractFunction1;

/**
 * Runs Spark's own History Server for one application on loopback, behind Relay.java, and exits
 * with 0 once it is idle. The arguments are the application's ID, the idle timeout in ms, and the
 * URL of the directory with the event log, unless the worker has copied that from the archive.
 */
public class HistoryUI {
  /** launch.EventLogCopy. */
  private static final File ARCHIVED = new File(".hearth-events-copy");

  private static final int LISTING_TIMEOUT_MS = 300000;
  private static final long MIN_START_TIMEOUT_MS = 600000L;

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
          return (EventLogFileReader) EventLogFileReader.apply(fs, path).get();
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
    for (Tuple2 property : site.getAll()) {
      if (((String) property._1())
          .matches("spark\\.(.*ui\\.(retained|timeline).*|redaction\\..*)")) {
        conf.set((String) property._1(), (String) property._2());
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
    server.withSparkUI(
        app,
        Option.empty(),
        new AbstractFunction1() {
          public Object apply(Object ui) {
            return ui;
          }
        });
    return server.boundPort();
  }

  /** Spark takes the address of its web server only from the environment. */
  static class LoopbackConf extends SparkConf {
    LoopbackConf() {
      super(false);
    }

    public String getenv(String name) {
      return name.equals("SPARK_LOCAL_IP")
          ? InetAddress.getLoopbackAddress().getHostAddress()
          : System.getenv(name);
    }
  }

  /**
   * Copies one application's events from an untrusted log, which may have those of several
   * SparkContexts. After a gap, it starts again at the next snapshot. See
   * docs/internals/formats/event-log.md.
   */
  static class Events {
    /**
     * The worker in a link to a log may be gone. Without its address, the link leads to the
     * viewer's master.
     */
    static final Pattern LOG_LINK = Pattern.compile("(\"std(?:out|err)\":\")[^\"]*?/logs/");

    static final Pattern SNAPSHOT_START =
        Pattern.compile("\\{\"Event\":\"HearthSnapshotStart\",\"Timestamp\":(\\d{1,15})}");

    /** launch.EventLogGap. */
    static final String GAP = "{\"Event\":\"HearthGap\"}";

    /** launch.EventLogUnfinished. */
    static final String UNFINISHED = "{\"Event\":\"HearthUnfinished\"}";

    final JsonFactory json = new JsonFactory();
    final Map allowed = new HashMap();
    final String app;
    final File file;

    /** Null until the application is found. */
    Writer out;

    /** The events of a SparkContext that has not given its ID yet, or null. */
    List held;

    boolean wanted;

    /**
     * Set if nothing is missing since the last SparkListenerLogStart. A snapshot then only repeats
     * events.
     */
    boolean continuous;

    boolean skipping;

    /** The time of the snapshot that is being read, or null. */
    Instant snapshotTime;

    /** The time of the snapshot with which the copy starts, or null if it has the beginning. */
    Instant keptFrom;

    boolean hasEnd;
    boolean archiveLacksEnd;

    Events(String app, File file) {
      this.app = app;
      this.file = file;
    }

    void copy(InputStream in) throws IOException {
      BufferedReader lines = new BufferedReader(new InputStreamReader(in, "UTF-8"));
      for (String line = read(lines); line != null; line = read(lines)) {
        if (line.startsWith("{\"Event\":\"Hearth")) {
          readMarker(line);
        } else if (!skipping) {
          readEvent(line);
        }
      }
      lines.close();
    }

    /** Each of Hearth's own lines ends a snapshot. */
    void readMarker(String line) {
      Matcher start = SNAPSHOT_START.matcher(line);
      snapshotTime = null;
      skipping = false;
      if (start.matches()) {
        snapshotTime = Instant.ofEpochSecond(Long.parseLong(start.group(1)) / 1000L);
        skipping = continuous;
      } else if (line.equals(GAP)) {
        continuous = false;
        wanted = false;
        held = null;
      } else if (line.equals(UNFINISHED)) {
        archiveLacksEnd = true;
      }
    }

    void readEvent(String line) throws IOException {
      String type = typeOf(line);
      if (type == null) {
        return;
      }
      if (type.equals("SparkListenerLogStart")) {
        held = new ArrayList();
        continuous = true;
      } else if (type.equals("SparkListenerExecutorAdded")
          || type.equals("SparkListenerApplicationStart")) {
        line = LOG_LINK.matcher(line).replaceAll("$1/logs/");
      } else if (wanted && type.equals("SparkListenerApplicationEnd")) {
        hasEnd = true;
      }
      if (held != null && type.equals("SparkListenerApplicationStart")) {
        wanted = line.contains("\"App ID\":\"" + app + "\"");
        if (wanted) {
          startCopy();
        }
        List earlier = held;
        held = null;
        for (Object event : earlier) {
          write((String) event);
        }
      }
      write(line);
    }

    /** Discards what precedes a gap. Spark would show the jobs that ended in the gap as running. */
    void startCopy() throws IOException {
      if (out != null) {
        out.close();
      }
      out = new BufferedWriter(new OutputStreamWriter(new FileOutputStream(file), "UTF-8"));
      keptFrom = snapshotTime;
    }

    String describeMissing() {
      String text = "";
      if (keptFrom != null) {
        text =
            "Events before "
                + keptFrom
                + " were deleted to stay within the size limits. "
                + "Earlier jobs and tasks are missing here, also from the totals. ";
      }
      if (!hasEnd) {
        String cause = "the driver was killed, or the rest was lost";
        if (archiveLacksEnd) {
          cause = "the worker became unavailable before it had archived everything";
        }
        text +=
            "The event log lacks its end: "
                + cause
                + ". "
                + "Later jobs may be missing, and those shown as active are no longer running.";
      }
      return text.trim();
    }

    void write(String line) throws IOException {
      if (held != null) {
        held.add(line);
      } else if (wanted) {
        out.write(line);
        out.write("\n");
      }
    }

    /** After a crash, a compressed log ends in the middle of a block. */
    static String read(BufferedReader lines) {
      try {
        return lines.readLine();
      } catch (IOException e) {
        System.err.println("The event log ends early: " + e);
        return null;
      }
    }

    /** Returns null for a line that is truncated, or is not an event. */
    String typeOf(String line) throws IOException {
      JsonParser parser = json.createParser(line);
      try {
        String type = null;
        parser.nextToken();
        while (parser.nextToken() == JsonToken.FIELD_NAME) {
          boolean isType = parser.getText().equals("Event");
          parser.nextToken();
          if (isType) {
            type = parser.getText();
            if (!isEvent(type)) {
              return null;
            }
          }
          parser.skipChildren();
        }
        return type;
      } catch (IOException malformed) {
        return null;
      } finally {
        parser.close();
      }
    }

    /** Before 3.5.7 and 4.0.1, Spark instantiates any class that a log names (CVE-2025-54920). */
    boolean isEvent(String type) {
      if (!allowed.containsKey(type)) {
        boolean is;
        try {
          is =
              SparkListenerEvent.class.isAssignableFrom(
                  Class.forName(type, false, HistoryUI.class.getClassLoader()));
        } catch (Throwable noClass) {
          is = type.matches("SparkListener\\w+");
        }
        allowed.put(type, Boolean.valueOf(is));
      }
      return Boolean.TRUE.equals(allowed.get(type));
    }
  }
}
