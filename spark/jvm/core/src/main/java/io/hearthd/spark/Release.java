package io.hearthd.spark;

import io.hearthd.spark.allocation.AllocationInternals;
import io.hearthd.spark.eventlog.EventLogInternals;
import io.hearthd.spark.kerberos.Tokens;
import io.hearthd.spark.shim.Shims;

/**
 * Decides whether Hearth may use the internals of this release of Spark. A private field can keep
 * its name and change its meaning, so the series must be one that Hearth is tested with. A patch
 * release or a vendor's build can differ too, so it must also have the internals in use.
 */
public final class Release {
  private Release() {}

  /** Returns why Hearth must leave Spark's internals alone, or null. It changes nothing. */
  public static String problem() {
    return problem(false);
  }

  /** With kerberos, it also loads and checks the classes that only such a job uses. */
  static String problem(boolean kerberos) {
    String version = org.apache.spark.package$.MODULE$.SPARK_VERSION();
    if (!TestedSeries.includes(version)) {
      return "this version of Hearth has not been tested with Spark " + version;
    }
    try {
      Shims.link();
      AllocationInternals.check();
      EventLogInternals.check();
      if (kerberos) {
        Tokens.check();
      }
      return null;
    } catch (ReflectiveOperationException | RuntimeException | LinkageError e) {
      return "Spark " + version + " differs from the tested builds (" + e + ")";
    }
  }
}
