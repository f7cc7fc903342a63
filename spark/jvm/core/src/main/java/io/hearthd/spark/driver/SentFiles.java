package io.hearthd.spark.driver;

import io.hearthd.spark.Directories;
import io.hearthd.spark.Plugins;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.regex.Pattern;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.api.plugin.DriverPlugin;
import org.apache.spark.api.plugin.ExecutorPlugin;
import org.apache.spark.api.plugin.PluginContext;
import org.apache.spark.api.plugin.SparkPlugin;

/**
 * Protects the names of the files that came with the submission. SparkSubmit takes a "#" for the
 * start of a fragment, and expands the entries of spark.files as Hadoop globs, in which a colon is
 * an error. Executors split that list at commas, even escaped ones. SparkContext.addFile does none
 * of this, so a plugin calls it for such files.
 */
public final class SentFiles implements SparkPlugin {
  private static final String PROPERTY = "spark.files";

  private static final String[] LISTS = {
    PROPERTY, "spark.jars", "spark.archives", "spark.submit.pyFiles"
  };

  private static final Pattern MISREAD = Pattern.compile("[,#:*?\\[\\]{}\\\\]");

  /** The URIs that takeMisread has removed from the property. */
  private static final List<String> TAKEN = new CopyOnWriteArrayList<>();

  /**
   * Returns the URI of a sent file whose name SparkSubmit would misread, or that is not in the
   * working directory. It returns any other location unchanged.
   */
  static String protect(String location) {
    boolean needsUri = MISREAD.matcher(location).find() || Directories.hasChdir();
    if (!location.startsWith("./") || !needsUri || !Directories.sent(location).isFile()) {
      return location;
    }
    return Directories.sent(location).toPath().normalize().toFile().toURI().toString();
  }

  /** With --chdir, makes the lists of files name those that were sent. It follows takeMisread. */
  static void locate(Properties properties) {
    for (String list : LISTS) {
      if (!Directories.hasChdir() || !properties.containsKey(list)) {
        continue;
      }
      List<String> entries = new ArrayList<>();
      for (String entry : properties.getProperty(list).split(",")) {
        String[] pathAndAlias = entry.split("#", 2);
        pathAndAlias[0] = protect(pathAndAlias[0]);
        entries.add(String.join("#", pathAndAlias));
      }
      properties.setProperty(list, String.join(",", entries));
    }
  }

  /** Removes such files from spark.files. sparkconf.SentEntry has written its entries. */
  static void takeMisread(Properties properties) {
    List<String> kept = new ArrayList<>();
    for (String entry : properties.getProperty(PROPERTY, "").split(",")) {
      String name =
          Directories.sent(entry).exists() ? entry : entry.replace("%2C", ",").replace("%23", "#");
      String location = MISREAD.matcher(name).find() ? protect(name) : name;
      if (location.equals(name)) {
        kept.add(entry);
      } else {
        TAKEN.add(location);
      }
    }
    if (!TAKEN.isEmpty()) {
      properties.remove(PROPERTY);
      if (!kept.isEmpty()) {
        properties.setProperty(PROPERTY, String.join(",", kept));
      }
    }
  }

  static void addPlugin(SparkConf conf) {
    if (!TAKEN.isEmpty()) {
      Plugins.add(conf, SentFiles.class);
    }
  }

  @Override
  public DriverPlugin driverPlugin() {
    return new DriverPlugin() {
      @Override
      public Map<String, String> init(SparkContext context, PluginContext plugin) {
        Plugins.remove(context.conf(), SentFiles.class);
        TAKEN.forEach(context::addFile);
        return Collections.emptyMap();
      }
    };
  }

  @Override
  public ExecutorPlugin executorPlugin() {
    return null;
  }
}
