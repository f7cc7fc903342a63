package io.hearthd.spark.kerberos;

import io.hearthd.spark.shim.Shims;
import java.io.File;
import java.io.IOException;
import java.io.UncheckedIOException;
import org.apache.hadoop.security.UserGroupInformation;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.deploy.SparkHadoopUtil;

/** The login with a keytab, which SparkSubmit skips for a master of Standalone's kind. */
public final class Login {
  static final String KEYTAB = "spark.kerberos.keytab";
  private static final String PRINCIPAL = "spark.kerberos.principal";

  /** The principal of the first call of withKeytab, or null. */
  private static String handled;

  private Login() {}

  /** Reports whether a job has a keytab, or may have a ticket that its Hadoop would use. */
  public static boolean mayApply(SparkContext context) {
    String method = context.hadoopConfiguration().get("hadoop.security.authentication", "");
    return method.trim().equalsIgnoreCase("kerberos") || hasKeytab(context.conf());
  }

  public static boolean hasKeytab(SparkConf conf) {
    return !keytabOf(conf).isEmpty();
  }

  /** Returns a path, or "". As on YARN, local:PATH names a file that the driver's host has. */
  public static String keytabOf(SparkConf conf) {
    return conf.get(KEYTAB, "").replaceFirst("^(local|file):(//)?", "");
  }

  /**
   * Makes the job's principal the user of this JVM, if the job has a keytab. It blocks until the
   * KDC responds. Package diagnose recognizes the errors of Hadoop and Java, which it passes on.
   */
  public static synchronized void withKeytab(SparkConf conf) {
    String keytab = keytabOf(conf);
    String principal = conf.get(PRINCIPAL, "");
    if (keytab.isEmpty() || principal.equals(handled)) {
      return;
    }
    if (principal.isEmpty()) {
      throw new IllegalArgumentException("a keytab needs a principal; pass --principal");
    }
    if (!new File(keytab).canRead()) {
      throw new IllegalArgumentException(
          "the driver cannot read its keytab "
              + keytab
              + "; `hearth spark submit --keytab` sends one from your machine");
    }
    SparkHadoopUtil.get(); // its first use configures Hadoop without the job's properties
    UserGroupInformation.setConfiguration(Shims.storage().hadoopConf(conf));
    if (!UserGroupInformation.isSecurityEnabled()) { // YARN does not log in either
      System.err.println(
          "WARNING: Hearth: the keytab is not used, because the driver's Hadoop configuration does"
              + " not set hadoop.security.authentication to kerberos");
    }
    try {
      UserGroupInformation.loginUserFromKeytab(principal, new File(keytab).getAbsolutePath());
    } catch (IOException e) {
      throw new UncheckedIOException("cannot log in to Kerberos as " + principal, e);
    }
    handled = principal;
  }
}
