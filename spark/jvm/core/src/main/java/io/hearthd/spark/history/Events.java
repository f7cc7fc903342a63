package io.hearthd.spark.history;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.core.JsonFactory;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.core.JsonToken;
import java.io.BufferedReader;
import java.io.BufferedWriter;
import java.io.File;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.io.OutputStreamWriter;
import java.io.Writer;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.spark.scheduler.SparkListenerEvent;

/**
 * Copies one application's events from an untrusted log, which may have those of several
 * SparkContexts. After a gap, it starts again at the next snapshot. See
 * docs/internals/formats/event-log.md.
 */
final class Events {
  /**
   * The worker in a link to a log may be gone. Without its address, the link leads to the viewer's
   * master.
   */
  static final Pattern LOG_LINK = Pattern.compile("(\"std(?:out|err)\":\")[^\"]*?/logs/");

  static final Pattern SNAPSHOT_START =
      Pattern.compile("\\{\"Event\":\"HearthSnapshotStart\",\"Timestamp\":(\\d{1,15})}");

  /** launch.EventLogGap. */
  static final String GAP = "{\"Event\":\"HearthGap\"}";

  /** launch.EventLogUnfinished. */
  static final String UNFINISHED = "{\"Event\":\"HearthUnfinished\"}";

  final JsonFactory json = new JsonFactory();
  final Map<String, Boolean> allowed = new HashMap<>();
  final String app;
  final File file;

  /** Null until the application is found. */
  Writer out;

  /** The events of a SparkContext that has not given its ID yet, or null. */
  List<String> held;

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
    BufferedReader lines = new BufferedReader(new InputStreamReader(in, UTF_8));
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
      held = new ArrayList<>();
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
      List<String> earlier = held;
      held = null;
      for (String event : earlier) {
        write(event);
      }
    }
    write(line);
  }

  /** Discards what precedes a gap. Spark would show the jobs that ended in the gap as running. */
  void startCopy() throws IOException {
    if (out != null) {
      out.close();
    }
    out = new BufferedWriter(new OutputStreamWriter(new FileOutputStream(file), UTF_8));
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
  String typeOf(String line) {
    try (JsonParser parser = json.createParser(line)) {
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
    }
  }

  /** Before 3.5.7 and 4.0.1, Spark instantiates any class that a log names (CVE-2025-54920). */
  private boolean isEvent(String type) {
    return allowed.computeIfAbsent(type, Events::namesEvent);
  }

  private static boolean namesEvent(String type) {
    try {
      Class<?> named = Class.forName(type, false, Events.class.getClassLoader());
      return SparkListenerEvent.class.isAssignableFrom(named);
    } catch (ClassNotFoundException | LinkageError noClass) {
      return type.matches("SparkListener\\w+");
    }
  }
}
