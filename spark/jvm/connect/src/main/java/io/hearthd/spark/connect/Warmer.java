package io.hearthd.spark.connect;

import java.util.Arrays;
import org.apache.spark.SparkContext;
import org.apache.spark.api.java.JavaRDD;
import org.apache.spark.api.java.JavaSparkContext;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Prepares a server that was started ahead of its first call, and its executor, with {@link
 * WarmUp}.
 */
final class Warmer implements Runnable {
  /** Longer than a master takes to send a call that it has held. */
  private static final long POLL_MS = 1000L;

  /** The first round loads classes, and the others give the JIT compiler its counts. */
  private static final int ROUNDS = 3;

  /** How long the warm executor is kept for a first job. Many users log in and run none. */
  private static final long KEEP_MS = 300000L;

  private final SparkContext context;

  Warmer(SparkContext context) {
    this.context = context;
  }

  @Override
  public void run() {
    try {
      do {
        Thread.sleep(POLL_MS);
      } while (!ConnectServer.isUsed() && !hasHadExecutor());
      if (!ConnectServer.isUsed()) {
        warmUp();
      }
    } catch (Exception e) {
      System.err.println("Cannot warm up the Spark Connect server: " + e);
    }
  }

  /**
   * After a slow start, dynamic allocation may have released the first one. The list includes the
   * driver.
   */
  private boolean hasHadExecutor() {
    return CollectionConverters.asJava(context.statusStore().executorList(false)).size() > 1;
  }

  private void warmUp() throws InterruptedException {
    Runnable queries = new WarmUp();
    for (int i = 0; i < ROUNDS; i++) {
      queries.run();
      if (ConnectServer.isUsed()) {
        return;
      }
    }
    // Dynamic allocation keeps an executor that has a cached block.
    JavaRDD<String> block =
        new JavaSparkContext(context).parallelize(Arrays.asList(""), 1).setName("warm-up").cache();
    block.count();
    int jobs = context.dagScheduler().numTotalJobs();
    System.err.println("The Spark Connect server is warm");
    for (long ms = 0L;
        ms < KEEP_MS && context.dagScheduler().numTotalJobs() == jobs;
        ms += POLL_MS) {
      Thread.sleep(POLL_MS);
    }
    Thread.sleep(POLL_MS); // until that job has a task on the executor
    block.unpersist(false);
  }
}
