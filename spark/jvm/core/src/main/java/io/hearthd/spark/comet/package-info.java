/** Sets up Apache DataFusion Comet for --accelerator. See the Go package spark/comet. */
package io.hearthd.spark.comet;
