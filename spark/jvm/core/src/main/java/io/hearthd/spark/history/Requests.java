package io.hearthd.spark.history;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.security.MessageDigest;
import java.util.concurrent.TimeUnit;
import java.util.function.BiConsumer;
import java.util.function.UnaryOperator;

/**
 * Admits only the masters to the History Server, responds to their heartbeats, and knows how long
 * the server has been idle. It is static because Jetty creates the servlet filter that calls it.
 */
public final class Requests {
  /** The text of the response to anybody but a master. */
  public static final String REFUSAL = "Open this UI from the web UI of a Hearth master.";

  private static byte[] authorization;

  /** Says what the log lacks, or is empty. The masters show it on each page. */
  private static String notice;

  private static int inFlight;
  private static long lastNanos;

  private Requests() {}

  /** Call it before the server listens. */
  static synchronized void configure(String token, String noticeOfLog) {
    authorization = ("Bearer " + token).getBytes(UTF_8);
    notice = noticeOfLog;
  }

  /** The argument returns the request's header of a name, or null. */
  public static synchronized boolean isFromMaster(UnaryOperator<String> headers) {
    String sent = headers.apply("Authorization");
    return sent != null && MessageDigest.isEqual(authorization, sent.getBytes(UTF_8));
  }

  /** Sets the response's headers. If it returns true, let Spark respond, and then call end. */
  public static synchronized boolean begin(
      UnaryOperator<String> headers, BiConsumer<String, String> setHeader) {
    if (headers.apply("Hearth-Heartbeat") != null) {
      setHeader.accept("Hearth-Idle", idleMs() + "ms");
      return false;
    }
    if (!notice.isEmpty()) {
      setHeader.accept("Hearth-Notice", notice); // noticeHeader in package web
    }
    inFlight++;
    return true;
  }

  public static synchronized void end() {
    inFlight--;
    markBusy();
  }

  static synchronized void markBusy() {
    lastNanos = System.nanoTime();
  }

  static synchronized long idleMs() {
    return inFlight > 0 ? 0 : TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - lastNanos);
  }
}
