package io.hearthd.spark.eventlog;

import io.hearthd.spark.Directories;
import io.hearthd.spark.internal.Reflection;
import java.io.File;
import java.util.Collections;
import java.util.Map;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.api.plugin.DriverPlugin;
import org.apache.spark.api.plugin.PluginContext;
import scala.Option;

/**
 * Turns on the event log in model.EventLogDir for a SparkContext that has chosen no other. The
 * worker cannot decide that, because programs also set properties in code.
 *
 * <p>The log keeps its newest part. See docs/internals/formats/event-log.md.
 */
public final class EventLog implements DriverPlugin {
  private static final String ENABLED = "spark.eventLog.enabled";
  private static final String ROLLING = "spark.eventLog.rolling.enabled";
  private static final String FILE_SIZE = "spark.eventLog.rolling.maxFileSize";
  private static final String COMPRESS = "spark.eventLog.compress";
  static final File DIR = Directories.own(".hearth-events");

  /** Bounds the files in DIR. It is 0 unless the worker has prepared DIR. Only tests change it. */
  public static volatile long limitBytes =
      Long.parseLong(System.getenv().getOrDefault("_HEARTH_EVENT_LOG_LIMIT", "0"));

  private SparkConf conf;
  private SparkConf original;

  /** Spark calls this before it registers the application and opens the log. */
  @Override
  public Map<String, String> init(SparkContext context, PluginContext unused) {
    conf = context.conf();
    original = new SparkConf(false);
    copy(conf, original);
    boolean usesSparksDefault = conf.contains(ENABLED) && new File("/tmp/spark-events").canWrite();
    boolean turnedOff = conf.contains(ENABLED) && !context.isEventLogEnabled();
    if (conf.contains("spark.eventLog.dir") || usesSparksDefault || turnedOff || limitBytes == 0) {
      return Collections.emptyMap();
    }
    // Spark has already read the property.
    Reflection.set(context, SparkContext.class, "_eventLogDir", Option.apply(DIR.toURI()));
    conf.set(ENABLED, "true").set(ROLLING, "true");
    conf.set(FILE_SIZE, "1t"); // Roller decides when a file is full
    conf.set(COMPRESS, "false"); // the archive does that
    context.listenerBus().addToEventLogQueue(new Roller(context));
    return Collections.emptyMap();
  }

  /**
   * Restores the properties once the log is open. A streaming checkpoint would take them to another
   * driver.
   */
  @Override
  public void registerMetrics(String app, PluginContext unused) {
    copy(original, conf);
  }

  private static void copy(SparkConf from, SparkConf to) {
    for (String key : new String[] {ENABLED, ROLLING, FILE_SIZE, COMPRESS}) {
      if (from.contains(key)) {
        to.set(key, from.get(key));
      } else {
        to.remove(key);
      }
    }
  }
}
