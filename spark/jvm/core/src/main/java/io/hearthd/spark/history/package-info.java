/** Runs Spark's History Server for one finished application. */
package io.hearthd.spark.history;
