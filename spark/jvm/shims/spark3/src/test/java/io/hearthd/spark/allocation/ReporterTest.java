package io.hearthd.spark.allocation;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.hearthd.spark.internal.Reflection;
import java.io.IOException;
import java.lang.reflect.Method;
import java.util.Arrays;
import java.util.Properties;
import java.util.Set;
import java.util.TreeSet;
import java.util.stream.Collectors;
import org.apache.spark.scheduler.SparkListenerStageCompleted;
import org.apache.spark.scheduler.SparkListenerStageSubmitted;
import org.apache.spark.scheduler.SparkListenerTaskStart;
import org.apache.spark.scheduler.StageInfo;
import org.apache.spark.storage.RDDBlockId;
import org.apache.spark.storage.StorageLevel;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** The tests run each tick themselves. The reports have the form that gateway.addReport reads. */
class ReporterTest {
  private final FakeSpark spark = new FakeSpark();
  private final Reporter reporter = new Reporter(spark.context);

  @BeforeEach
  void startTwoSmallExecutors() {
    reporter.pauses().install();
    spark.addExecutor("0", 1);
    spark.addExecutor("1", 1);
  }

  @AfterEach
  void stop() {
    reporter.stop();
  }

  @Test
  void reportsOnlyChanges() throws Exception {
    wantReport();
    cache("0");
    wantReport("0 false data");
    spark.response.success(true);
    wantReport();
    spark.instruct("0 pause false ", "1 pause false ");
    wantReport("0 true data", "1 true ");
    spark.response.success(true);
    spark.instruct("0 pause true ");
    wantReport("1 false ");
  }

  @Test
  void tickFindsThatTheLastTaskHasEnded() throws Exception {
    spark.startTask("0");
    spark.instruct("0 pause false ");
    wantReport();
    spark.endTask("0");
    spark.fetchResult("0");
    wantReport("0 true ");
  }

  @Test
  void pausedExecutorThatHasNotRegisteredIsIdle() throws Exception {
    spark.instruct("2 pause false ");
    wantReport("2 true ");
  }

  @Test
  void changesWaitForTheRequestInFlight() throws Exception {
    cache("0");
    wantReport("0 false data");
    cache("1");
    wantReport();
    spark.response.success(true);
    wantReport("1 false data");
  }

  @Test
  void reportIsRepeatedUntilItIsCommitted() throws Exception {
    cache("0");
    wantReport("0 false data");
    spark.response.success(false);
    wantReport("0 false data");
    spark.response.failure(new IOException("connection reset"));
    wantReport("0 false data");
    spark.response.success(true);
    wantReport();
  }

  @Test
  void failedReportIsTakenBackBecauseItMayHaveBeenCommitted() throws Exception {
    spark.instruct("0 pause false ");
    wantReport("0 true ");
    spark.instruct();
    spark.response.failure(new IOException("connection reset"));
    wantReport("0 false ");
  }

  @Test
  void removedExecutorIsNotReportedAgain() throws Exception {
    cache("0");
    wantReport("0 false data");
    spark.removeExecutor("0");
    spark.response.success(false);
    wantReport();
  }

  @Test
  void idlenessIsRepeatedOnlyIfTheLeaderLacksItAfterAWhile() throws Exception {
    spark.instruct("0 pause false ", "1 pause false ");
    wantReport("0 true ", "1 true ");
    spark.response.success(true);
    wantReport();
    spark.instruct("0 pause false ", "1 pause true ");
    FakeSpark.age(reporter, "lastResponse", 4);
    wantReport("0 true ");
  }

  @Test
  void requestHasAtMost200Changes() throws Exception {
    for (int id = 2; id < 252; id++) {
      spark.addExecutor("" + id, 1);
      cache("" + id);
    }
    Set<String> reports = tick();
    assertEquals(200, reports.size());
    spark.response.success(true);
    Set<String> rest = tick();
    assertEquals(50, rest.size());
    reports.addAll(rest);
    assertEquals(250, reports.size());
  }

  @Test
  void reportsABarrierStageWhileItRuns() throws Exception {
    StageInfo stage = FakeSpark.stage(0, null, true);
    spark.listeners.forEach(
        l -> {
          l.onStageSubmitted(new SparkListenerStageSubmitted(stage, new Properties()));
          l.onTaskStart(new SparkListenerTaskStart(0, 0, FakeSpark.task("0")));
        });
    wantReport("barrier true false");
    spark.response.success(true);
    spark.listeners.forEach(l -> l.onStageCompleted(new SparkListenerStageCompleted(stage)));
    wantReport("barrier false false");
  }

  private void cache(String executor) {
    spark.updateBlock(executor, new RDDBlockId(0, 0), StorageLevel.MEMORY_ONLY());
  }

  /** Runs a tick, and returns the IDs in its request, or none if it has sent no request. */
  private Set<String> tick() throws ReflectiveOperationException {
    spark.requests.clear();
    Method tick = Reflection.method(Reporter.class, "tick");
    tick.setAccessible(true);
    tick.invoke(reporter);
    assertEquals(false, Reflection.get(reporter, Reporter.class, "warned"), "the tick has failed");
    return spark.requests.isEmpty() ? new TreeSet<>() : spark.requests.get(0);
  }

  private void wantReport(String... changes) throws ReflectiveOperationException {
    Set<String> want =
        Arrays.stream(changes).map(change -> "hearth-report " + change).collect(Collectors.toSet());
    assertEquals(want, tick());
    assertEquals(want.isEmpty() ? 0 : 1, spark.requests.size());
  }
}
