package io.hearthd.spark.allocation;

import java.util.HashMap;
import java.util.Map;

/**
 * Estimates how many executors an application's work would keep busy for PAYOFF_SECONDS. For
 * example, 16 tasks that take 5 s or more justify four executors of four cores, and 96 tasks of 0.1
 * s justify one.
 *
 * <p>All times are in seconds, from a monotonic clock. It is safe for concurrent use.
 */
final class Workload {
  /** About how long an executor takes to start, and how long its first tasks take to warm up. */
  private static final double PAYOFF_SECONDS = 5;

  /** The time constant with which finished work is forgotten, so that a notebook starts anew. */
  private static final double MEMORY_SECONDS = 60;

  /** The tasks that an executor runs concurrently. */
  private final int slots;

  /** The running stages, by ID. */
  private final Map<Integer, Stage> stages = new HashMap<>();

  /** The duration of the tasks that ended lately. It lets a job of many short stages grow too. */
  private double recentSeconds;

  private double recentAsOf;

  Workload(int slots) {
    this.slots = slots;
  }

  synchronized void startStage(int id, int tasks, double now) {
    stages.put(id, new Stage(tasks, now));
  }

  synchronized void endStage(int id) {
    stages.remove(id);
  }

  synchronized void finishTask(int stageId, double seconds, double now) {
    forget(now);
    recentSeconds += seconds;
    Stage stage = stages.get(stageId);
    if (stage != null) {
      stage.finishTask(seconds, slots, now);
    }
  }

  /** Call it regularly while there is no executor, because that wait says nothing about tasks. */
  synchronized void awaitFirstExecutor(double now) {
    for (Stage stage : stages.values()) {
      stage.lastProgress = now;
    }
  }

  /** Returns at least 1. */
  synchronized int executors(double now) {
    forget(now);
    double seconds = recentSeconds;
    for (Stage stage : stages.values()) {
      seconds += Math.max(stage.tasks - stage.finished, 0) * stage.taskSeconds(now);
    }
    return Math.max((int) (seconds / (slots * PAYOFF_SECONDS)), 1);
  }

  /** Reports whether a stage of exactly that many tasks would gain from being split further. */
  synchronized boolean hasSlowStage(int tasks, double now) {
    return stages.values().stream()
        .anyMatch(stage -> stage.tasks == tasks && stage.taskSeconds(now) >= 2 * PAYOFF_SECONDS);
  }

  private void forget(double now) {
    recentSeconds *= Math.exp(Math.min(recentAsOf - now, 0.0) / MEMORY_SECONDS);
    recentAsOf = now;
  }

  /** What a running stage has shown about the duration of its tasks. */
  private static final class Stage {
    final int tasks;
    int finished;

    /** When the stage could start, or its latest task finished. */
    double lastProgress;

    // These leave out the first task of each slot, which also loads classes and starts Python.
    private int warmTasks;
    private double warmSeconds;

    Stage(int tasks, double now) {
      this.tasks = tasks;
      this.lastProgress = now;
    }

    void finishTask(double seconds, int slots, double now) {
      finished++;
      lastProgress = now;
      if (finished > slots) {
        warmTasks++;
        warmSeconds += seconds;
      }
    }

    /**
     * Estimates the duration of a task. The time without progress also grows for a stage that
     * cannot start on the present executors, such as a barrier stage, so such a stage gets more.
     */
    double taskSeconds(double now) {
      double stalled = now - lastProgress;
      if (finished == 0 && stalled < PAYOFF_SECONDS) {
        return 0;
      }
      return Math.max(stalled, warmSeconds / Math.max(warmTasks, 1));
    }
  }
}
