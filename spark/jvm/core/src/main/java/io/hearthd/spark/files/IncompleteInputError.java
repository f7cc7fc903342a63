package io.hearthd.spark.files;

import org.apache.spark.unsafe.Platform;

/**
 * Refuses data of which the cluster has only a part, or an old version.
 *
 * <p>It is no Exception, because Spark wraps those in an AnalysisException, and programs take that
 * for "there is no data yet". It is no Error either, because Spark expands globs in a Scala Future,
 * which wraps an Error in an Exception.
 */
public final class IncompleteInputError extends Throwable {
  private static final long serialVersionUID = 1L;

  IncompleteInputError(String message) {
    super(message);
  }

  static IncompleteInputError notSent(String name) {
    return new IncompleteInputError(
        quote(name)
            + " was not sent with the project, so the cluster's copy of this data is incomplete;"
            + " use --include (include= in Python), or shared storage");
  }

  static IncompleteInputError outdated(String name) {
    return new IncompleteInputError(
        quote(name)
            + " has changed on your machine since this session began; call connect() again");
  }

  private static String quote(String name) {
    return "'"
        + (name.endsWith(Names.UNLISTED) ? name.substring(0, name.length() - 2) : name)
        + "'";
  }

  /** Throws a refusal unless it is null, although Hadoop's and Spark's methods declare none. */
  static void raise(Throwable refusal) {
    if (refusal != null) {
      Platform.throwException(refusal);
    }
  }
}
