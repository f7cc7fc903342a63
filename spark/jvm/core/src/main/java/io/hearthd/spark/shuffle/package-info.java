/** Runs Spark's external shuffle service for users who do not trust each other. */
package io.hearthd.spark.shuffle;
