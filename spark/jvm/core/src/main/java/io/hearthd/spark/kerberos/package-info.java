/** Logs a driver in to Kerberos, and gives its executors Hadoop's delegation tokens (ADR 0050). */
package io.hearthd.spark.kerberos;
