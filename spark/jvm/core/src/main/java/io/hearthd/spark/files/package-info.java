/**
 * Makes relative paths work in cluster mode, and refuses the reads and writes that would give a
 * wrong result there. spark/jvm/DESIGN.md describes the rules and the classes.
 */
package io.hearthd.spark.files;
