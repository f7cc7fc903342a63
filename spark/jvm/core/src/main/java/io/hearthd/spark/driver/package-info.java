/** Starts a cluster-mode driver, and reports its progress and its differences from a laptop. */
package io.hearthd.spark.driver;
