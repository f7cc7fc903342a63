/** Lets the masters reach a Connect server or a History Server, which listen on loopback. */
package io.hearthd.spark.relay;
