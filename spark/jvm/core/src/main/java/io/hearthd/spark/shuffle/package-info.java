/**
 * Runs Spark's external shuffle service for users who do not trust each other, and keeps a full
 * disk from truncating shuffle files.
 */
package io.hearthd.spark.shuffle;
