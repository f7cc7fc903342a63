/** The job from which a worker learns which classes to cache. */
package io.hearthd.spark.startup;
