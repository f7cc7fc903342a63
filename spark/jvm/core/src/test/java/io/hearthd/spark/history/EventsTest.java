package io.hearthd.spark.history;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class EventsTest {
  private static final String LOG_START = event("SparkListenerLogStart");
  private static final String END = event("SparkListenerApplicationEnd");
  private static final String JOB = event("SparkListenerJobStart");
  private static final String STAGE = event("SparkListenerStageSubmitted");
  private static final String SNAPSHOT_START =
      "{\"Event\":\"HearthSnapshotStart\",\"Timestamp\":86400000}";
  private static final String SNAPSHOT_END = event("HearthSnapshotEnd");

  @TempDir Path dir;

  private String missing;

  private static String event(String type) {
    return "{\"Event\":\"" + type + "\"}";
  }

  private static String start(String app) {
    return "{\"Event\":\"SparkListenerApplicationStart\",\"App ID\":\"" + app + "\"}";
  }

  /** Returns what is copied of the application "mine". */
  private List<String> copy(String... lines) throws IOException {
    Path file = dir.resolve("copy");
    Events events = new Events("mine", file.toFile());
    events.copy(new ByteArrayInputStream(String.join("\n", lines).getBytes(UTF_8)));
    events.out.close();
    missing = events.describeMissing();
    return Files.readAllLines(file);
  }

  @Test
  void leavesOutOtherApplications() throws IOException {
    assertEquals(
        Arrays.asList(LOG_START, start("mine"), JOB, END),
        copy(LOG_START, start("other"), STAGE, END, LOG_START, start("mine"), JOB, END));
    assertEquals("", missing);
  }

  @Test
  void leavesOutTruncatedLinesAndClassesThatAreNoEvents() throws IOException {
    assertEquals(
        Arrays.asList(LOG_START, start("mine")),
        copy(
            LOG_START,
            start("mine"),
            event("java.util.Timer"),
            "{\"Event\":\"SparkListenerJobEnd\",\"Job"));
    assertTrue(missing.startsWith("The event log lacks its end"), missing);
  }

  @Test
  void skipsASnapshotThatOnlyRepeatsEvents() throws IOException {
    assertEquals(
        Arrays.asList(LOG_START, start("mine"), JOB, END),
        copy(
            LOG_START,
            start("mine"),
            JOB,
            SNAPSHOT_START,
            LOG_START,
            start("mine"),
            JOB,
            SNAPSHOT_END,
            END));
  }

  @Test
  void startsAgainAtTheSnapshotAfterAGap() throws IOException {
    assertEquals(
        Arrays.asList(LOG_START, start("mine"), STAGE, END),
        copy(
            LOG_START,
            start("mine"),
            JOB,
            Events.GAP,
            JOB,
            SNAPSHOT_START,
            LOG_START,
            start("mine"),
            STAGE,
            SNAPSHOT_END,
            END));
    assertTrue(missing.startsWith("Events before 1970-01-02T00:00:00Z were deleted"), missing);
  }
}
