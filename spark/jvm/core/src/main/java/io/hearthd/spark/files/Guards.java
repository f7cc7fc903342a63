package io.hearthd.spark.files;

import io.hearthd.spark.Plugins;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.Collections;
import java.util.Map;
import org.apache.spark.SparkContext;
import org.apache.spark.api.plugin.DriverPlugin;
import org.apache.spark.api.plugin.PluginContext;

/** Installs the two ways in which a driver hears of reads and writes. */
public final class Guards implements DriverPlugin {
  private final boolean clusterMode;

  public Guards(boolean clusterMode) {
    this.clusterMode = clusterMode;
  }

  @Override
  public Map<String, String> init(SparkContext context, PluginContext unused) {
    Plugins.addExtension(context.conf(), SqlRules.class);
    try {
      if (clusterMode) {
        boolean isScratch =
            Boolean.parseBoolean(context.conf().get("spark.hearth.scratch", "").trim());
        boolean isReadOnly = "1".equals(System.getenv("HEARTH_DIR_READ_ONLY"));
        JobDirectory.CURRENT.watch(isScratch, isReadOnly, context::getLocalProperty);
      }
      DriverFileSystem.install(context.hadoopConfiguration());
    } catch (IOException e) {
      if (clusterMode) { // in client mode, SqlRules and the executors still check the disks
        throw new UncheckedIOException(e);
      }
    }
    return Collections.emptyMap();
  }
}
