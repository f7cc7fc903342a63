package io.hearthd.spark.allocation;

import static java.util.Collections.emptyList;
import static java.util.Collections.emptySet;
import static java.util.Collections.singleton;
import static java.util.Collections.singletonList;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** The instructions have the form of gateway.relay.instructions. */
class PausesTest {
  private final FakeSpark spark = new FakeSpark();
  private final Pauses pauses = new Pauses(spark.context);

  @BeforeEach
  void startTwoExecutors() {
    pauses.install();
    spark.addExecutor("0", 4);
    spark.addExecutor("1", 4);
  }

  @Test
  void markerIsSetOnlyWhileTheApplicationRegisters() {
    FakeSpark starting = new FakeSpark();
    Pauses early = new Pauses(starting.context);
    assertEquals("true", starting.conf.get("spark.network.hearth.pauses"));
    early.install();
    assertFalse(starting.conf.contains("spark.network.hearth.pauses"));
  }

  @Test
  void instructionBeforeTheSchedulerExistsIsCarriedOutLater() {
    FakeSpark starting = new FakeSpark();
    Pauses early = new Pauses(starting.context);
    starting.addExecutor("0", 4);
    starting.instruct("0 pause false ");
    early.install();
    assertFalse(starting.getsTasks("0"));
  }

  @Test
  void pauseLastsUntilAMessageLeavesItOut() {
    spark.instruct("0 pause false ");
    assertFalse(spark.getsTasks("0"));
    assertTrue(spark.getsTasks("1"));
    assertFalse(pauses.hasLeaving());

    spark.instruct("1 pause false ");
    assertTrue(spark.getsTasks("0"));
    assertFalse(spark.getsTasks("1"));
    assertEquals(singleton("1"), pauses.idle());
    assertEquals(emptyList(), spark.decommissions);
  }

  @Test
  void resumptionRevivesOffersOnce() {
    spark.instruct("0 pause false ");
    spark.instruct("0 run false ");
    pauses.enforce();
    assertEquals(1, spark.revivals);
  }

  @Test
  void resumptionLeavesAnExecutorThatSparkHasDisabled() {
    spark.pendingLoss.add("0");
    spark.instruct("0 pause false ");
    spark.instruct("0 run false ");
    assertFalse(spark.getsTasks("0"));
  }

  @Test
  void executorIsIdleOnlyOnceItsResultHasArrived() {
    spark.startTask("0");
    spark.startTask("1");
    spark.instruct("0 pause false ");
    assertEquals(emptySet(), pauses.idle());
    spark.endTask("0");
    pauses.enforce();
    assertEquals(emptySet(), pauses.idle());
    spark.fetchResult("0");
    pauses.enforce();
    assertEquals(singleton("0"), pauses.idle());
  }

  @Test
  void drainDecommissionsOnceAfterTheLastTask() {
    spark.startTask("0");
    spark.instruct("0 drain false worker is draining");
    assertFalse(spark.getsTasks("0"));
    assertEquals(emptyList(), spark.decommissions);
    spark.endTask("0");
    spark.fetchResult("0");
    pauses.enforce();
    pauses.enforce();
    assertEquals(singletonList("0: worker is draining"), spark.decommissions);
    assertFalse(spark.pendingLoss.contains("0"), "Spark would take it for lost");
  }

  @Test
  void decommissionDoesNotWaitForTheTasksOfAPausedExecutor() {
    spark.startTask("0");
    spark.instruct("0 pause false ");
    spark.instruct("0 decommission false preempted");
    assertEquals(singletonList("0: preempted"), spark.decommissions);
    assertEquals(emptySet(), pauses.idle());
  }

  @Test
  void decommissionWaitsForTheExecutorToRegister() {
    spark.instruct("2 decommission false preempted");
    spark.addExecutor("2", 4);
    assertFalse(spark.getsTasks("2"));
    pauses.enforce();
    assertEquals(singletonList("2: preempted"), spark.decommissions);
  }

  @Test
  void leavingExecutorGetsNoTasksFromANewMaster() {
    spark.startTask("0");
    spark.instruct("0 drain false worker is draining");
    spark.instruct();
    assertFalse(spark.getsTasks("0"));
    spark.instruct("0 run false worker is draining");
    assertFalse(spark.getsTasks("0"));
  }

  @Test
  void leavingExecutorIsForgottenAfterItsExit() {
    spark.instruct("0 drain false worker is draining");
    spark.instruct();
    assertTrue(pauses.hasLeaving());
    spark.removeExecutor("0");
    pauses.enforce();
    assertFalse(pauses.hasLeaving());
    assertEquals(emptySet(), pauses.idle());
  }

  @Test
  void misjudgedComparesWithTheLeadersView() {
    spark.startTask("1");
    spark.instruct("0 pause true ", "1 pause false ");
    assertEquals(emptySet(), pauses.misjudged());
    spark.instruct("0 pause false ", "1 pause false ");
    assertEquals(singleton("0"), pauses.misjudged());
    spark.instruct("0 pause true ", "1 pause true ");
    assertEquals(singleton("1"), pauses.misjudged());
  }

  @Test
  void decommissionNamesNoHost() {
    assertTrue(Pauses.decommissionInfo("preempted").workerHost().isEmpty());
  }
}
