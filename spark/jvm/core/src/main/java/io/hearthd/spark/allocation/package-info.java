/**
 * Adapts Spark's dynamic allocation to Hearth, pauses executors, and tells the master what a
 * preemption would cost. {@link io.hearthd.spark.allocation.Allocation} lists the parts.
 */
package io.hearthd.spark.allocation;
