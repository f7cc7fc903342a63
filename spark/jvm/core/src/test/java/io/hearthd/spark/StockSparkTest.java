package io.hearthd.spark;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.apache.spark.SparkConf;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class StockSparkTest {
  @Test
  void isOffByDefault() {
    assertFalse(StockSpark.isChosen(new SparkConf(false)));
  }

  @ParameterizedTest
  @ValueSource(strings = {"true", "TRUE", " true "})
  void isChosenByTrue(String value) {
    assertTrue(StockSpark.isChosen(confWith(value)));
  }

  @ParameterizedTest
  @ValueSource(strings = {"false", ""})
  void isNotChosenByItsPresence(String value) {
    assertFalse(StockSpark.isChosen(confWith(value)));
  }

  private static SparkConf confWith(String value) {
    return new SparkConf(false).set("spark.executorEnv.HEARTH_STOCK_SPARK", value);
  }
}
