package io.hearthd.spark.allocation;

import java.util.Timer;
import java.util.TimerTask;

/** Lets a Timer run a lambda. */
final class Timers {
  private Timers() {}

  /** Runs a task after each period. If the task throws, all tasks of the timer end. */
  static void repeat(Timer timer, long periodMs, Runnable task) {
    TimerTask adapter =
        new TimerTask() {
          @Override
          public void run() {
            task.run();
          }
        };
    timer.schedule(adapter, periodMs, periodMs);
  }
}
