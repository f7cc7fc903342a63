package io.hearthd.spark.eventlog;

import static io.hearthd.spark.internal.Reflection.requireField;
import static io.hearthd.spark.internal.Reflection.requireMethods;

import org.apache.spark.SparkContext;
import org.apache.spark.deploy.history.RollingEventLogFilesWriter;
import org.apache.spark.scheduler.EventLoggingListener;
import scala.Option;

/** Lists the internals of Spark that this package depends on. */
public final class EventLogInternals {
  private EventLogInternals() {}

  /** Throws an exception or a LinkageError if this release lacks one. It changes nothing. */
  public static void check() throws NoSuchFieldException {
    requireField(SparkContext.class, "_eventLogDir", Option.class);
    requireMethods(EventLoggingListener.class, "logWriter");
    requireMethods(RollingEventLogFilesWriter.class, "rollEventLogFile logPath");
  }
}
