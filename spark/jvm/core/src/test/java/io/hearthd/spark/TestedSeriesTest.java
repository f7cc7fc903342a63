package io.hearthd.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class TestedSeriesTest {
  @ParameterizedTest
  @ValueSource(strings = {"3.4.0", "3.5.10", "3.5.1-amzn-0", "4.0.0-preview2", "4.3.0"})
  void includesEveryBuildOfATestedSeries(String version) {
    assertTrue(TestedSeries.includes(version));
  }

  @ParameterizedTest
  @ValueSource(strings = {"3.3.4", "3.40.0", "4.10.0", "13.5.0", "9.9.0", "unknown", ""})
  void excludesOtherSeries(String version) {
    assertFalse(TestedSeries.includes(version));
  }

  @Test
  void installedVersionIsTheOneThatSparkReports() {
    assertEquals(
        org.apache.spark.package$.MODULE$.SPARK_VERSION(), TestedSeries.installedVersion());
  }
}
