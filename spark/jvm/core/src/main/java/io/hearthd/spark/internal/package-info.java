/**
 * Reflective access to the members of Spark that have no API, or whose signatures differ between
 * releases. Hearth's other packages share it.
 */
package io.hearthd.spark.internal;
