package io.hearthd.spark.guard;

import org.apache.spark.TaskContext;
import org.apache.spark.network.TransportContext;
import org.apache.spark.network.util.TransportConf;

/**
 * Keeps a task from opening the port of Spark 4.3's streaming shuffle, unless its job accepts the
 * risk. Spark makes no handshake on that port, even with spark.authenticate, so ConnectionGuard
 * cannot tell the reader of the shuffle from a stranger.
 */
public final class StreamingShuffle {
  /** See jvm.StreamingShuffleProperty. */
  private static final String OPT_IN = "spark.hearth.allowUnauthenticatedStreamingShuffle";

  private StreamingShuffle() {}

  /** Spark calls this before it opens any port of its transport: see GuardInstaller. */
  public static void checkServer(TransportContext context) {
    TransportConf conf = context.getConf();
    if (!uses(conf) || !ConnectionGuard.isTrue(conf.get("spark.authenticate", "false"))) {
      return;
    }
    String ofSession = taskProperty(OPT_IN);
    if (ConnectionGuard.isTrue(ofSession != null ? ofSession : conf.get(OPT_IN, "false"))) {
      return;
    }
    throw new SecurityException(
        "Hearth refuses this query, because its streaming shuffle (real-time mode) has no "
            + "authentication: anyone who reaches an executor could take its rows. Use another "
            + "trigger, or accept that with "
            + OPT_IN
            + "=true");
  }

  /** Reports whether conf is that of a writer or a reader of a streaming shuffle. */
  static boolean uses(TransportConf conf) {
    return conf.getModuleName().startsWith("streaming-shuffle");
  }

  /**
   * Returns a property of the running task, or null. Spark SQL copies the session's settings to
   * these, and a user of Spark Connect can change no others.
   */
  private static String taskProperty(String name) {
    TaskContext task = TaskContext.get();
    return task == null ? null : task.getLocalProperty(name);
  }
}
