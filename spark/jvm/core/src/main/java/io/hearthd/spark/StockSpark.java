package io.hearthd.spark;

import org.apache.spark.SparkConf;

/** The switch that turns off Hearth's changes to Spark: see docs/reference/spark-changes.md. */
public final class StockSpark {
  /** See sparkconf.Stock in the Go code. */
  public static final String PROPERTY = "spark.executorEnv.HEARTH_STOCK_SPARK";

  private StockSpark() {}

  public static boolean isChosen(SparkConf conf) {
    return isChosen(conf.get(PROPERTY, ""));
  }

  /** Reads a value of PROPERTY. */
  public static boolean isChosen(String value) {
    return Boolean.parseBoolean(value.trim());
  }
}
