/** Gives a cluster-mode driver a default event log of bounded size. */
package io.hearthd.spark.eventlog;
