/**
 * Closes Spark's ports to peers that have not authenticated. The agent rewrites two of Spark's
 * network classes, so that they call this package for each new connection and server.
 */
package io.hearthd.spark.guard;
