package io.hearthd.spark.driver;

import io.hearthd.spark.Directories;
import io.hearthd.spark.HearthPlugin;
import io.hearthd.spark.StockSpark;
import io.hearthd.spark.files.Fetches;
import io.hearthd.spark.guard.SqlServers;
import io.hearthd.spark.kerberos.Login;
import io.hearthd.spark.shim.Shims;
import java.io.File;
import java.io.IOException;
import java.net.URI;
import java.nio.file.Files;
import org.apache.spark.SparkConf;
import org.apache.spark.deploy.SparkSubmit;
import org.apache.spark.deploy.SparkSubmitArguments;
import org.apache.spark.util.DependencyUtils;
import org.apache.spark.util.Utils;
import scala.Option;
import scala.Tuple4;

/**
 * SparkSubmit in client mode, as on Kubernetes, with three additions: it prepares the working
 * directory, the application reads the deploy mode "cluster", and it adds Hearth's plugin.
 */
final class ClusterSubmit extends SparkSubmit {
  /** Holds the downloads that must not appear among the job's files. */
  static final File DOWNLOADS = Directories.own(".hearth-downloads");

  @Override
  @SuppressWarnings({"rawtypes", "unchecked"}) // the type arguments include Scala's Seq
  public Tuple4 prepareSubmitEnvironment(SparkSubmitArguments args, Option hadoopConf) {
    SparkConf given = args.toSparkConf(Option.empty());
    if (!StockSpark.isChosen(given)) {
      markRoutineLogRecords(args.mainClass());
    } else if (Login.hasKeytab(given)) {
      System.err.println(
          "WARNING: Hearth: with " + StockSpark.PROPERTY + ", the job does not log in to Kerberos");
    }
    String submitted = args.primaryResource();
    prepareDirectory(args);
    String local = args.primaryResource();
    Tuple4 result = super.prepareSubmitEnvironment(args, hadoopConf);
    SparkConf conf = (SparkConf) result._3();
    SqlServers.refuseIfOpen(
        (String) result._4(), args.childArgs().mkString("\0").split("\0"), conf);
    conf.set("spark.submit.deployMode", "cluster");
    if (LocalMaster.isSubmitted(conf)) {
      conf.set(LocalMaster.MASTER, conf.get(LocalMaster.SUBMITTED));
    }
    if (!local.equals(submitted)) { // executors fetch the jar from its source, as on Standalone
      conf.set("spark.jars", conf.get("spark.jars").replace(local, submitted));
    }
    SentFiles.addPlugin(conf);
    File project = Directories.own(".hearth-project.zip"); // see package projectzip
    if (project.exists() && !Directories.hasChdir()) { // otherwise workers extract it for executors
      String own = conf.get("spark.archives", "");
      conf.set("spark.archives", project.toURI() + "#.hearth-project," + own);
    }
    HearthPlugin.addToClusterDriver(conf);
    return new Tuple4(result._1(), result._2(), conf, PythonMain.insteadOf((String) result._4()));
  }

  private static void markRoutineLogRecords(String mainClass) {
    try {
      LogMarker.install(mainClass);
    } catch (RuntimeException
        | LinkageError e) { // the job has replaced log4j, so --follow shows all its records
    }
  }

  /**
   * Copies the application's jar to the driver's own directory and unpacks the archives there,
   * unless that is done.
   */
  static void prepareDirectory(SparkSubmitArguments args) {
    SparkConf conf = args.toSparkConf(Option.empty());
    if (!StockSpark.isChosen(conf)) {
      Login.withKeytab(conf); // the application may be on HDFS
    }
    String location = args.primaryResource();
    Fetches.begin();
    try {
      if (!args.isPython() && !args.isR() && !location.equals("spark-internal")) {
        args.primaryResource_$eq(
            fetch(Utils.resolveURI(location), Directories.OWN, conf).toURI().toString());
      }
      if (args.archives() == null || args.archives().isEmpty()) {
        return;
      }
      location = args.archives();
      String[] archives =
          DependencyUtils.resolveGlobPaths(location, Shims.storage().hadoopConf(conf)).split(",");
      for (int i = 0; i < archives.length; i++) {
        location = archives[i];
        archives[i] = unpack(location, new File(DOWNLOADS, String.valueOf(i)), conf);
      }
      args.archives_$eq(String.join(",", archives));
    } catch (Exception e) {
      e.printStackTrace();
      // The worker reports this line as the driver's reason. A query may hold a signature.
      System.err.println(
          ("Cannot fetch " + location + " on the worker: " + e).replaceAll("\\?\\S*", ""));
      System.exit(1);
    } finally {
      Fetches.end();
    }
  }

  /**
   * Unpacks an archive under the name after its "#", or else its own. Returns where executors find
   * it.
   */
  private static String unpack(String location, File downloads, SparkConf conf) throws IOException {
    URI uri = Utils.resolveURI(location);
    String name = new File(uri.getPath()).getName();
    File target =
        Directories.OWN
            .toPath()
            .resolve(uri.getFragment() == null ? name : uri.getFragment())
            .toFile();
    File source = new File(uri.getPath()).getAbsoluteFile();
    if (isLocal(uri) && source.getCanonicalFile().equals(target.getCanonicalFile())) {
      // The archive came with the submission, and its directory needs its name.
      source = new File(downloads, name).getAbsoluteFile();
      if (downloads.mkdirs()) {
        Files.move(target.toPath(), source.toPath());
      }
      location = source.toURI().toString();
    }
    if (!target.exists()) {
      Utils.unpack(isLocal(uri) ? source : fetch(uri, downloads, conf), target);
    }
    return location;
  }

  private static boolean isLocal(URI uri) {
    return uri.getScheme().equals("file") || uri.getScheme().equals("local");
  }

  /** Returns the copy of a file in dir. */
  private static File fetch(URI uri, File dir, SparkConf conf) {
    dir = dir.getAbsoluteFile();
    File copy = new File(dir, new File(uri.getPath()).getName());
    if (!copy.exists()) {
      dir.mkdirs();
      String url =
          isLocal(uri) ? new File(uri.getPath()).toURI().toString() : uri.toString().split("#")[0];
      Shims.storage().fetch(url, copy, conf);
    }
    return copy;
  }
}
