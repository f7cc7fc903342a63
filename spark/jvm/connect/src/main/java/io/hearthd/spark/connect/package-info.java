/**
 * Runs Spark's Connect server for one user's notebooks. It adds an idle timeout, a copy of the
 * notebook's project, and the cleanup of closed sessions. It needs Spark 4.
 */
package io.hearthd.spark.connect;
