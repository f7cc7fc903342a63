package io.hearthd.spark.files;

import io.hearthd.spark.internal.Reflection;
import java.io.File;
import java.util.Collections;
import java.util.Map;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.api.plugin.DriverPlugin;
import org.apache.spark.api.plugin.PluginContext;
import org.apache.spark.sql.SparkSession;

/**
 * Refuses output that the submitter's Hadoop configuration puts on HDFS or in Hive, and that would
 * land on a local disk because the driver lacks that configuration. "hearth spark submit" describes
 * the submitter's configuration in two properties. SqlRules and DriverFileSystem find the writes.
 */
public final class LostConfiguration implements DriverPlugin {
  /** Marks a path that was typed without a scheme. Hadoop ignores the case of a scheme. */
  static final String DEFAULT_SCHEME = "FILE";

  /**
   * The methods that complete an output path with getUri and getWorkingDirectory, before any file
   * system sees it. The result would not tell "/data/out" from "file:///data/out", so these methods
   * get DEFAULT_SCHEME.
   */
  private static final String[] COMPLETE_OUTPUT = {
    "SparkHadoopWriterUtils$.createPathFromString",
    "mapred.FileOutputFormat.setOutputPath",
    "datasources.DataSource.createSink",
    ".FileSystemOverwrite."
  };

  /** The methods of Hadoop's two APIs that pass an output path to makeQualified. */
  private static final String[] QUALIFY_OUTPUT = {
    "FileOutputFormat.setOutputPath",
    "FileOutputFormat.checkOutputSpecs",
    "FileOutputCommitter.<init>"
  };

  /** The scheme of the submitter's default file system, or "" for the local disk. */
  private static volatile String submitterScheme = "";

  private static volatile boolean submitterHasMetastore;

  /** The warehouse as the job has configured it. Spark later qualifies it in the properties. */
  private static volatile String warehouse = "";

  @Override
  public Map<String, String> init(SparkContext context, PluginContext unused) {
    SparkConf conf = context.conf();
    submitterScheme = conf.get("spark.submitter.defaultFS", "");
    submitterHasMetastore = conf.contains("spark.submitter.hasMetastore");
    String ofHive =
        context.hadoopConfiguration().get("hive.metastore.warehouse.dir", "spark-warehouse");
    warehouse = conf.get("spark.sql.warehouse.dir", ofHive);
    return Collections.emptyMap();
  }

  /** Reports whether a path without a scheme is not local for the submitter. */
  static boolean affectsPaths() {
    return !submitterScheme.isEmpty();
  }

  /** Reports whether the submitter's configuration could keep a new table elsewhere. */
  static boolean affectsTables() {
    return affectsPaths() || submitterHasMetastore;
  }

  static boolean isCompletingOutput() {
    return affectsPaths() && Reflection.calledBy(COMPLETE_OUTPUT);
  }

  static boolean isQualifyingOutput() {
    return affectsPaths() && Reflection.calledBy(QUALIFY_OUTPUT);
  }

  /**
   * Takes a path that has become a local one, as the program has typed it, or null. It fails if
   * that lacks a scheme, so that the submitter has it on HDFS.
   */
  static void checkPath(String path) {
    if (!affectsPaths() || path == null) {
      return;
    }
    String typed = path.replaceFirst("^" + DEFAULT_SCHEME + ":", "");
    if (!hasScheme(typed)) {
      String name = JobDirectory.CURRENT.nameOf(typed);
      throw refusal(
          "cannot write to '%s', because your Hadoop configuration puts that path on %s, and the"
              + " driver's puts it on a local disk",
          name == null || name.isEmpty() ? typed : name, submitterScheme);
    }
  }

  /** Fails if a new table's default location is local only for want of the configuration. */
  static void checkTable(String name, String location, SparkSession session) {
    if (name == null || !isInDefaultWarehouse(location)) {
      return;
    }
    String table = "the table " + name;
    Configuration hadoop = session.sessionState().newHadoopConf();
    String problem = "cannot create %s on the driver's local disk, because the driver lacks %s";
    if (affectsPaths() && "file".equals(FileSystem.getDefaultUri(hadoop).getScheme())) {
      throw refusal(problem, table, "your Hadoop configuration for " + submitterScheme);
    }
    boolean usesHive = session.conf().get("spark.sql.catalogImplementation").equals("hive");
    boolean lacksMetastore = hadoop.getTrimmed("hive.metastore.uris", "").isEmpty();
    if (submitterHasMetastore && usesHive && lacksMetastore) {
      throw refusal(problem, table, "the Hive metastore of your hive-site.xml");
    }
  }

  /** A job that gives its warehouse the scheme "file" has chosen the local disk. */
  private static boolean isInDefaultWarehouse(String location) {
    if (warehouse.isEmpty() || hasScheme(warehouse)) {
      return false;
    }
    File table = new File(location);
    return table.toPath().startsWith(new File(warehouse).toPath().toAbsolutePath().normalize());
  }

  private static boolean hasScheme(String path) {
    return path.matches("(?s)[^/:]+:.*");
  }

  private static IllegalArgumentException refusal(String problem, String what, String where) {
    return new IllegalArgumentException(
        String.format(problem, what, where)
            + ". Send your configuration with --files \"$HADOOP_CONF_DIR/*-site.xml\", or choose the"
            + " local disk with --conf spark.hadoop.fs.defaultFS=file:///");
  }
}
