/**
 * The Java agent, which prepares the JVM of a driver or an executor before Spark starts. Its code
 * must not initialize Spark's classes, because that would start Spark's logging too early.
 */
package io.hearthd.spark.agent;
