package io.hearthd.spark.allocation;

import org.apache.spark.SparkContext;
import org.apache.spark.scheduler.cluster.CoarseGrainedSchedulerBackend;

/**
 * Counts an application's cores. Spark assumes that each executor has spark.executor.cores, but
 * Hearth may meet a request for one executor of 4 cores with executors of 3 cores and 1 core.
 */
final class Cores {
  private Cores() {}

  /** Returns the cores of a full-size executor, which is the unit of Spark's requests. */
  static int perExecutor(SparkContext context) {
    return context.conf().getInt("spark.executor.cores", 1);
  }

  /** Returns the cores of the registered executors. */
  static int registered(SparkContext context) {
    return backend(context).totalCoreCount().get();
  }

  /** Returns the number of executors to request for that many cores. */
  static int toExecutors(SparkContext context, int cores) {
    int full = perExecutor(context);
    return (cores + full - 1) / full;
  }

  /** Returns the request that the registered executors amount to. A larger one counts once. */
  static int fullExecutors(SparkContext context) {
    int executors = backend(context).totalRegisteredExecutors().get();
    return Math.min(toExecutors(context, registered(context)), executors);
  }

  private static CoarseGrainedSchedulerBackend backend(SparkContext context) {
    return (CoarseGrainedSchedulerBackend) context.schedulerBackend();
  }
}
