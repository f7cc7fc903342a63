/**
 * Hearth's code inside Spark's JVMs. This package has the plugin, which chooses the parts that an
 * application gets, and the checks of whether Hearth may change this release of Spark.
 */
package io.hearthd.spark;
