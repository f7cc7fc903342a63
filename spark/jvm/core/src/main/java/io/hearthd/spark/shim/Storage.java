package io.hearthd.spark.shim;

import java.io.File;
import org.apache.hadoop.conf.Configuration;
import org.apache.spark.SparkConf;

/** Spark's methods for Hadoop's file systems. Newer releases pass them a ReadOnlySparkConf. */
public interface Storage {
  /** Returns Hadoop's configuration, with the spark.hadoop properties of conf. */
  Configuration hadoopConf(SparkConf conf);

  /** Downloads a URL to a new file. It may throw an IOException, like any method in Scala. */
  void fetch(String url, File target, SparkConf conf);
}
