package io.hearthd.spark.driver;

import static java.util.Collections.emptyList;
import static java.util.Collections.singletonMap;
import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.Arrays;
import java.util.UUID;
import org.junit.jupiter.api.Test;

class StreamFiguresTest {
  private final StreamFigures query = new StreamFigures("clicks", UUID.randomUUID());

  private Object get(String field) {
    return query.toJson().get(field);
  }

  @Test
  void tasksCountAsProgressOnlyInTheFirstBatch() {
    query.observe(true, 10L);
    query.finishTask();
    query.observe(true, 20L);
    assertEquals(20L, get("busy_since_wall"));
    query.finishBatch(0L, 5L, 1.0, emptyList(), 30L);
    query.observe(true, 40L);
    query.finishTask();
    query.observe(true, 50L);
    assertEquals(40L, get("busy_since_wall"));
  }

  @Test
  void idleAndContinuousQueriesAreNotBusy() {
    query.observe(true, 10L);
    query.idle();
    assertEquals(0L, get("busy_since_wall"));
    query.continuous = true;
    query.observe(true, 20L);
    assertEquals(0L, get("busy_since_wall"));
  }

  @Test
  void oneStallDoesNotChangeTheUsualDuration() {
    for (long ms : new long[] {900L, 3_600_000L, 1000L}) {
      query.finishBatch(0L, ms, Double.NaN, emptyList(), 1L);
    }
    assertEquals(1000L, get("usual_ms"));
    assertEquals(0.0, get("input_rate"));
  }

  @Test
  void backlogIsThatOfTheSourceFurthestBehind() {
    String kafka = "maxOffsetsBehindLatest";
    query.finishBatch(
        0L,
        1L,
        1.0,
        Arrays.asList(
            singletonMap(kafka, "7"), singletonMap(kafka, "90"), singletonMap(kafka, "?")),
        1L);
    assertEquals("90 offsets", get("backlog") + " " + get("backlog_unit"));
    query.finishBatch(1L, 1L, 1.0, emptyList(), 2L);
    assertEquals("", get("backlog_unit"));
  }
}
