package io.hearthd.spark.guard;

/** What the classes that mask keys have in common. */
public final class Keys {
  /** What Spark shows in place of a key. */
  public static final String MASK = "*********(redacted)";

  /**
   * Finds the names of properties that hold keys. Unlike Spark's default for spark.redaction.regex,
   * it covers Azure, Google Cloud, Kafka and Iceberg, and not a setting such as token.mechanism.
   */
  public static final String NAME =
      "(?i:(secret|password|token|credential|jaas[.]config|header[.]authorization"
          + "|(secret|access|account|api|private|encryption|sse|storage)[._-]?key"
          + "|_pwd|connection[._-]string([.]\\S*)?)$"
          + "|azure[.](account[.](key|oauth2[.]client[.]secret)|sas)[.])";

  private Keys() {}
}
