package io.hearthd.spark.startup;

import io.hearthd.spark.Release;
import java.io.File;
import java.io.IOException;
import java.security.SecureRandom;
import java.util.Arrays;
import java.util.Base64;
import java.util.Collections;
import java.util.UUID;
import java.util.zip.ZipEntry;
import java.util.zip.ZipFile;
import org.apache.spark.SecurityManager;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.api.java.JavaSparkContext;
import org.apache.spark.deploy.PythonRunner;
import org.apache.spark.rpc.RpcEnv;
import org.apache.spark.sql.SparkSession;

/** A local job that loads the classes which most executors and drivers need. */
public final class Training {
  /** Every class whose path starts with one of these is cached. */
  private static final String[] PACKAGES = {
    // A local job has no master, and sends nothing between a driver and executors.
    "io/netty/channel/nio/",
    "org/apache/spark/deploy/client/",
    "org/apache/spark/executor/",
    "org/apache/spark/network/",
    "org/apache/spark/rpc/",
    "org/apache/spark/scheduler/",
    // The main class of spark-sql exits the JVM, so this job cannot run it.
    "org/apache/hadoop/hive/cli/",
    "org/apache/spark/sql/hive/thriftserver/SparkSQL",
    // One missing class of Janino would make a JVM verify the signature of its jar.
    "org/codehaus/commons/compiler/",
    "org/codehaus/janino/",
  };

  private static final String LOOPBACK = "127.0.0.1";
  private static final String UI_FILTER = "org.apache.spark.ui.JWSFilter";
  private static final String JDO = "spark.hadoop.javax.jdo.option.";

  private Training() {}

  public static void main(String[] args) throws IOException {
    // All users trust the class cache, so none must be able to call this JVM.
    System.setProperty("spark.authenticate", "true");
    System.setProperty("spark.connect.authenticate.token", UUID.randomUUID().toString());
    System.setProperty("spark.connect.grpc.binding.address", "127.0.0.1");
    System.setProperty("spark.connect.grpc.binding.port", "0");
    protectUi();
    System.setProperty("spark.sql.shuffle.partitions", "2");
    // As in EventLog.java.
    System.setProperty("spark.eventLog.enabled", "true");
    System.setProperty("spark.eventLog.dir", new File("").getAbsolutePath());
    System.setProperty("spark.eventLog.rolling.enabled", "true");
    System.setProperty("spark.eventLog.compress", "false");
    // Other work may starve this job.
    System.setProperty("spark.python.authenticate.socketTimeout", "5min");
    try {
      PythonRunner.main(new String[] {"training.py", ""});
    } catch (Exception e) { // the host may have no Python that suits this Spark
      e.printStackTrace();
    }
    SparkSession spark = SparkSession.builder().getOrCreate();
    new JavaSparkContext(spark.sparkContext())
        .parallelize(Arrays.asList(args), 2)
        .distinct()
        .count();
    spark.range(0L, 100L, 1L, 2).selectExpr("id % 7").distinct().count();
    if (spark.sparkContext().getConf().contains("spark.comet.version")) {
      trainComet(spark);
    }
    if (!spark.version().startsWith("3.")) { // whose Connect server would ignore the token
      trainConnect(spark.sparkContext());
    }
    trainEncryption(spark.sparkContext(), "AES/CTR/NoPadding", "1");
    trainEncryption(spark.sparkContext(), "AES/GCM/NoPadding", "2");
    spark.stop(); // a context has only one catalog
    trainHive();
    loadInternals();
    for (String entry : System.getProperty("java.class.path").split(File.pathSeparator)) {
      if (entry.endsWith(".jar") && new File(entry).isFile()) {
        loadPackages(entry);
      }
    }
    System.exit(0);
  }

  /**
   * Gives the UI the filter that it has in a job, with a key that nobody knows. The UI listens on
   * SPARK_LOCAL_IP, which the worker sets to the loopback address.
   */
  private static void protectUi() {
    byte[] key = new byte[32];
    new SecureRandom().nextBytes(key);
    System.setProperty("spark.ui.port", "0");
    System.setProperty("spark.ui.filters", UI_FILTER);
    System.setProperty(
        "spark." + UI_FILTER + ".param.secretKey", Base64.getUrlEncoder().encodeToString(key));
  }

  /** Comet runs only the queries that read Parquet. */
  private static void trainComet(SparkSession spark) {
    spark
        .sql("SELECT id, id % 7 k, string(id) s, id * 1.5 d, current_date() t FROM range(100)")
        .write()
        .parquet("rows");
    spark.read().parquet("rows").createOrReplaceTempView("r");
    for (String join : new String[] {"BROADCAST", "MERGE", "SHUFFLE_HASH"}) {
      spark
          .sql(
              "SELECT /*+ "
                  + join
                  + "(b) */ a.k, sum(a.d * (1 - b.d)), avg(a.id), count(DISTINCT b.s),"
                  + " rank() OVER (PARTITION BY a.k ORDER BY max(a.t))"
                  + " FROM r a JOIN r b USING (id)"
                  + " WHERE a.s LIKE '%1%' AND b.d > (SELECT min(d) FROM r)"
                  + " GROUP BY a.k ORDER BY 2 LIMIT 5")
          .collectAsList();
    }
  }

  /** Makes one encrypted call over loopback, as an executor of a secured cluster does. */
  private static void trainEncryption(SparkContext context, String cipher, String engineVersion) {
    SparkConf conf =
        context
            .getConf()
            .set("spark.network.crypto.enabled", "true")
            .set("spark.network.crypto.saslFallback", "false")
            .set("spark.network.crypto.cipher", cipher)
            .set("spark.network.crypto.authEngineVersion", engineVersion);
    SecurityManager security = context.env().securityManager();
    RpcEnv server = RpcEnv.create("server", LOOPBACK, 0, conf, security, false);
    RpcEnv client = RpcEnv.create("client", LOOPBACK, 0, conf, security, true);
    try {
      client.setupEndpointRef(server.address(), "endpoint-verifier"); // every RpcEnv has it
    } catch (Exception e) { // older releases lack GCM
      e.printStackTrace();
    } finally {
      client.shutdown();
      server.shutdown();
    }
  }

  /** Creates an embedded metastore, as a SQL file does on a cluster without a Hive metastore. */
  private static void trainHive() {
    // Hive also finds a hive-site.xml through HIVE_HOME or the class path, so every place that such
    // a file could name is set here. The default scratch directory is /tmp/hive, which jobs share.
    try (SparkSession spark =
        SparkSession.builder()
            .enableHiveSupport()
            .config("spark.ui.enabled", "false")
            .config("spark.eventLog.enabled", "false")
            .config("spark.sql.warehouse.dir", new File("warehouse").getAbsolutePath())
            .config("spark.hadoop.fs.defaultFS", "file:///")
            .config("spark.hadoop.hive.exec.scratchdir", new File("scratch").getAbsolutePath())
            .config("spark.hadoop.hive.metastore.uris", "")
            .config(JDO + "ConnectionURL", "jdbc:derby:metastore_db;create=true")
            .config(JDO + "ConnectionDriverName", "org.apache.derby.jdbc.EmbeddedDriver")
            .getOrCreate()) {
      spark.sql("SHOW TABLES").collectAsList();
      spark.sql("SELECT 1").collectAsList();
    } catch (Exception | LinkageError e) { // a custom build may lack Hive or Derby
      e.printStackTrace();
    }
  }

  /** Loads the classes that every driver's check of the release needs. */
  private static void loadInternals() {
    String problem = Release.problem();
    if (problem != null) {
      System.err.println(problem);
    }
  }

  /** Loads the classes of PACKAGES that a jar has, without initializing them. */
  private static void loadPackages(String jar) throws IOException {
    try (ZipFile zip = new ZipFile(jar)) {
      for (ZipEntry entry : Collections.list(zip.entries())) {
        String path = entry.getName();
        for (String prefix : PACKAGES) {
          if (path.startsWith(prefix) && path.endsWith(".class")) {
            load(path.substring(0, path.lastIndexOf('.')).replace('/', '.'));
          }
        }
      }
    }
  }

  private static void load(String name) {
    try {
      Class.forName(name, false, ClassLoader.getSystemClassLoader());
    } catch (Throwable e) { // a LinkageError, if the class needs an optional library
      System.err.println("Cannot load " + name + ": " + e);
    }
  }

  private static void trainConnect(SparkContext context) {
    try {
      Class<?> service = Class.forName("org.apache.spark.sql.connect.service.SparkConnectService");
      service.getMethod("start", SparkContext.class).invoke(null, context);
      // The class is in another module, which needs Spark 4.
      Class<?> warmUp = Class.forName("io.hearthd.spark.connect.WarmUp");
      ((Runnable) warmUp.getConstructor().newInstance()).run();
    } catch (Exception e) { // a custom build may lack Spark Connect
      e.printStackTrace();
    }
  }
}
