/** Starts the executors of a job with --chdir. */
package io.hearthd.spark.executor;
