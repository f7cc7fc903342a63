/**
 * Interfaces for the calls whose signatures differ between builds of Spark. The modules in
 * spark/jvm/shims implement them, and {@link io.hearthd.spark.shim.Shims} chooses among those.
 */
package io.hearthd.spark.shim;
