package io.hearthd.spark.driver;

import java.util.Collections;
import java.util.Map;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.api.plugin.DriverPlugin;
import org.apache.spark.api.plugin.PluginContext;

/**
 * Keeps a job's secrets masked in its UI and event log, even if the program sets its own pattern.
 */
public final class Redaction implements DriverPlugin {
  private static final String PROPERTY = "spark.redaction.regex";

  /** Masks the properties that hold secrets. It is null if there are none. */
  private static volatile String secretsPattern;

  /** Takes the pattern from the submitted properties, before the program can change them. */
  public static void remember(SparkConf submitted) {
    if (System.getenv("HEARTH_SECRET_PROPERTIES") != null) {
      secretsPattern = submitted.get(PROPERTY);
    }
  }

  public static boolean hasSecrets() {
    return secretsPattern != null;
  }

  @Override
  public Map<String, String> init(SparkContext context, PluginContext unused) {
    SparkConf conf = context.conf();
    if (secretsPattern != null && !conf.get(PROPERTY, "").startsWith(secretsPattern)) {
      conf.set(PROPERTY, secretsPattern + "|" + conf.get(PROPERTY, secretsPattern));
    }
    return Collections.emptyMap();
  }
}
