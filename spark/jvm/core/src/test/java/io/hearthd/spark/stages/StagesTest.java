package io.hearthd.spark.stages;

import static org.junit.jupiter.api.Assertions.assertEquals;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.File;
import java.io.IOException;
import java.util.Collections;
import java.util.HashMap;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class StagesTest {
  @Test
  void medianLeavesOutTheLongestTask() {
    Tasks tasks = new Tasks();
    tasks.add(task(0L, 2000L));
    tasks.add(task(0L, 50_000L));
    Map<String, Object> stage = new HashMap<>();
    tasks.describe(stage);
    assertEquals(50_000L, stage.get("longest_ms"));
    assertEquals(2000L, stage.get("median_ms"));
    assertEquals(50_000L, stage.get("busy_ms"));
  }

  @Test
  void busyTimeLeavesOutTheWaitForCores() {
    Tasks tasks = new Tasks();
    for (long i = 0L; i < 1000L; i++) {
      tasks.add(task(i * 60_000L, i * 60_000L + 10L));
    }
    assertEquals(10_000L, tasks.busyMs());
  }

  @Test
  void summaryKeepsOnlyTheLongestStages(@TempDir File dir) throws IOException {
    File file = new File(dir, "summary");
    Summary summary = new Summary(file);
    for (long i = 0L; i < 40L; i++) {
      summary.add(Collections.singletonMap("busy_ms", i * 7L % 40L));
    }
    JsonNode stages = new ObjectMapper().readTree(file);
    assertEquals(Summary.MAX_STAGES, stages.size());
    assertEquals(39, stages.get(0).get("busy_ms").asInt());
    assertEquals(24, stages.get(Summary.MAX_STAGES - 1).get("busy_ms").asInt());
  }

  @ParameterizedTest
  @CsvSource({
    "collect at /jobs/my etl.py:9, my etl.py:9",
    "save at Etl.scala:12, Etl.scala:12",
    "parquet at NativeMethodAccessorImpl.java:0, ''",
    "parquet at DirectMethodHandleAccessor.java:103, ''",
    "$anonfun$withThreadLocalCaptured$2 at CompletableFuture.java:1768, ''",
    "run at ThreadPoolExecutor.java:1136, ''",
    "the nightly load, ''"
  })
  void callSiteIsTheUsersOrNone(String shortForm, String want) {
    assertEquals(want, CallSite.lineIn(shortForm));
  }

  private static Tasks.Task task(long launchedAt, long finishedAt) {
    Tasks.Task task = new Tasks.Task();
    task.launchedAt = launchedAt;
    task.finishedAt = finishedAt;
    task.runMs = finishedAt - launchedAt;
    return task;
  }
}
