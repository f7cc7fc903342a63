package io.hearthd.spark.driver;

import java.beans.PropertyChangeEvent;
import java.beans.PropertyChangeListener;
import java.io.PrintStream;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.logging.log4j.Level;
import org.apache.logging.log4j.LogManager;
import org.apache.logging.log4j.core.Appender;
import org.apache.logging.log4j.core.Filter;
import org.apache.logging.log4j.core.LogEvent;
import org.apache.logging.log4j.core.LoggerContext;
import org.apache.logging.log4j.core.appender.ConsoleAppender;
import org.apache.logging.log4j.core.config.Configuration;
import org.apache.logging.log4j.core.filter.AbstractFilter;

/**
 * Marks Spark's routine records in a driver's stderr, so that --follow can leave them out. Only the
 * JVM can tell them from the program's records, because Spark's layout omits the logger's package
 * and does not show where a record ends. Every line of a marked record starts like this:
 *
 * <pre>26/11/30 06:15:00 INFO spark/DAGScheduler: </pre>
 *
 * <p>Nothing is marked if the job brings a log4j configuration, or once it changes the log level.
 */
final class LogMarker extends AbstractFilter implements PropertyChangeListener {
  /** Matches the classes of Spark, and of the libraries through which it reads and writes. */
  private static final Pattern SPARK_LOGGER =
      Pattern.compile(
          "(org\\.apache\\.(spark|hadoop|hive|parquet|orc|arrow|kafka|iceberg|comet)"
              + "|org\\.sparkproject|io\\.delta)\\..*[A-Z].*");

  /** Matches the warnings that healthy jobs get, for example when two drivers share a worker. */
  private static final Pattern HARMLESS_WARNING =
      Pattern.compile(
          "Unable to load native-hadoop library"
              + "|Service 'SparkUI' could not bind on port"
              + "|spark.sql.adaptive.enabled is not supported in streaming");

  /** Splits a record in Spark's default layout into time and level, logger, and message. */
  private static final Pattern RECORD =
      Pattern.compile("(?s)(\\d\\d/\\d\\d/\\d\\d \\d\\d:\\d\\d:\\d\\d \\w+ )(\\S+: )(.*)");

  private final LoggerContext context = (LoggerContext) LogManager.getContext(false);
  private final PrintStream stderr = System.err;

  /** The package of the main class, which may be one of Spark's, or null for Python and R. */
  private final String programPackage;

  /** The appender that has this filter. */
  private volatile ConsoleAppender console;

  private LogMarker(String mainClass) {
    boolean hasPackage = mainClass != null && mainClass.contains(".");
    programPackage = hasPackage ? mainClass.substring(0, mainClass.lastIndexOf('.') + 1) : null;
  }

  /** Marks records from now on. mainClass may be null. */
  static void install(String mainClass) {
    LogMarker marker = new LogMarker(mainClass);
    marker.context.addPropertyChangeListener(marker);
    marker.propertyChange(null);
  }

  /** Log4j calls this when a level changes, and each time that Spark loads the configuration. */
  @Override
  public void propertyChange(PropertyChangeEvent unused) {
    Configuration config = context.getConfiguration();
    Appender appender = config.getAppenders().get("console");
    if (!(appender instanceof ConsoleAppender) || !comesWithSpark(config)) {
      return;
    }
    if (appender != console) {
      console = (ConsoleAppender) appender;
      console.addFilter(this);
    }
    boolean writesToStderr = console.getTarget() == ConsoleAppender.Target.SYSTEM_ERR;
    if (!writesToStderr || config.getRootLogger().getLevel() != Level.INFO) {
      console.removeFilter(this);
    }
  }

  /** Reports whether config is Spark's default or the installation's, and so not the job's. */
  private static boolean comesWithSpark(Configuration config) {
    String location = String.valueOf(config.getConfigurationSource().getLocation());
    return location.endsWith("org/apache/spark/log4j2-defaults.properties")
        || location.startsWith(System.getenv("SPARK_HOME") + "/conf/");
  }

  /** Writes a routine record in place of the appender. */
  @Override
  public Filter.Result filter(LogEvent event) {
    if (!isRoutine(event)) {
      return Filter.Result.NEUTRAL;
    }
    Object text = console.getLayout().toSerializable(event);
    Matcher parts = RECORD.matcher(text.toString());
    if (!parts.matches()) {
      return Filter.Result.NEUTRAL;
    }
    StringBuilder marked = new StringBuilder();
    for (String line : parts.group(3).split("\n")) {
      marked.append(parts.group(1) + "spark/" + parts.group(2) + line + "\n");
    }
    stderr.print(marked.toString());
    return Filter.Result.DENY;
  }

  private boolean isRoutine(LogEvent event) {
    String logger = String.valueOf(event.getLoggerName());
    boolean harmless =
        event.getLevel() == Level.WARN
            && HARMLESS_WARNING.matcher("" + event.getMessage().getFormattedMessage()).lookingAt();
    if (event.getLevel() != Level.INFO && !harmless) {
      return false;
    }
    boolean isProgram = programPackage != null && logger.startsWith(programPackage);
    boolean hasOwnLevel =
        !context.getConfiguration().getLoggerConfig(logger).getName().isEmpty()
            || context.getLogger(logger).getLevel() != Level.INFO // Logger.setLevel in Spark 3.4
            || System.getProperty("spark.log.level") != null;
    return !isProgram && !hasOwnLevel && SPARK_LOGGER.matcher(logger).matches();
  }
}
