/**
 * Makes relative paths work in cluster mode. Executors reach the driver's directory through the
 * driver (ADR 0046), and Spark refuses data that was sent only in part (ADR 0045).
 */
package io.hearthd.spark.files;
