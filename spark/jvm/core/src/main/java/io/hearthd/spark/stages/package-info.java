/** Measures a driver's longest stages. The Go package slowrun decides what the figures mean. */
package io.hearthd.spark.stages;
