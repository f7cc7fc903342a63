package io.hearthd.spark.allocation;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.Test;

/** Checks Workload in virtual time, for executors of four cores. */
class WorkloadTest {
  private final Workload workload = new Workload(4);
  private double now = 1000;

  @Test
  void tinyStageStaysOnOneExecutor() {
    workload.startStage(0, 96, now);
    runWave(0, 4.0); // starts Python
    for (int wave = 1; wave < 24; wave++) {
      want("a tiny stage", 1, 1);
      runWave(0, 0.1);
    }
  }

  @Test
  void slowStageGetsASlotForEachTask() {
    workload.startStage(0, 96, now);
    now += 4.9;
    want("a stage that may still be warming up", 1, 1);
    now += 0.2;
    want("a slow stage", 24, 24);
    now += 5;
    assertTrue(workload.hasSlowStage(96, now));
    assertFalse(workload.hasSlowStage(95, now));
  }

  @Test
  void longStageGrowsAfterItsFirstTasks() {
    workload.startStage(0, 10000, now);
    runWave(0, 1.0);
    runWave(0, 0.5);
    want("10,000 tasks of 0.5 s", 240, 250);
  }

  @Test
  void shortStagesAddUpAndAreForgotten() {
    for (int stage = 0; stage < 15; stage++) {
      workload.startStage(stage, 16, now);
      for (int wave = 0; wave < 4; wave++) {
        runWave(stage, 0.5);
      }
      workload.endStage(stage);
    }
    want("half a minute of short stages", 4, 6);
    now += 300;
    want("after five idle minutes", 1, 1);
  }

  @Test
  void waitingForTheFirstExecutorIsNoWork() {
    workload.startStage(0, 96, now);
    now += 60;
    workload.awaitFirstExecutor(now);
    want("after a minute in the queue", 1, 1);
  }

  /** Runs one task in each slot. */
  private void runWave(int stage, double seconds) {
    now += seconds;
    for (int slot = 0; slot < 4; slot++) {
      workload.finishTask(stage, seconds, now);
    }
  }

  private void want(String what, int least, int most) {
    int got = workload.executors(now);
    assertTrue(
        least <= got && got <= most,
        what + ": got " + got + " executors, want " + least + " to " + most);
  }
}
