import java.io.File;
import java.io.FileInputStream;
import java.io.InputStreamReader;
import java.io.Reader;
import java.lang.reflect.Method;
import java.net.URI;
import java.nio.file.Files;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Properties;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkUserAppException;
import org.apache.spark.deploy.SparkHadoopUtil$;
import org.apache.spark.deploy.SparkSubmit;
import org.apache.spark.deploy.SparkSubmitArguments;
import org.apache.spark.util.DependencyUtils;
import org.apache.spark.util.Utils;
import org.codehaus.janino.SimpleCompiler;
import scala.Option;
import scala.Tuple4;

/**
 * Runs a cluster-mode driver. It is SparkSubmit in client mode, as on Kubernetes, with four
 * additions: it prepares the working directory, the application reads the deploy mode "cluster", it
 * adds Hearth's plugins, and it installs HearthLogMarker.
 */
public class HearthDriver extends SparkSubmit {
  /** Holds the downloads that must not appear in the working directory. */
  private static final String DOWNLOADS = ".hearth-downloads";

  /**
   * The arguments are "prepare" or "run", the properties file, and the arguments of spark-submit.
   * "prepare" only fills the working directory, for a JVM that needs the files on its class path.
   */
  public static void main(String[] args) throws Exception {
    String[] submitArgs = withProperties(args[1], Arrays.asList(args).subList(2, args.length));
    chooseIvyHome();
    HearthDriver driver = new HearthDriver();
    if (args[0].equals("prepare")) {
      prepareDirectory(driver.parseArguments(submitArgs));
      System.exit(0); // a file system may have started threads
    }
    try {
      driver.doSubmit(submitArgs);
    } catch (Exception e) {
      if (!(e instanceof SparkUserAppException)) {
        throw e;
      }
      System.exit(((SparkUserAppException) e).exitCode());
    }
  }

  /**
   * Lets --packages work for an account without a usable home on this worker. spark.jars.ivy
   * overrides it.
   */
  private static void chooseIvyHome() {
    if (System.getProperty("ivy.home") == null
        && !new File(System.getProperty("user.home")).canWrite()) {
      System.setProperty("ivy.home", new File(DOWNLOADS, "ivy").getAbsolutePath());
    }
  }

  /** Passes the properties as options, because Spark trims the values in a properties file. */
  private static String[] withProperties(String file, List rest) throws Exception {
    Properties properties = new Properties();
    // The worker removes the second file when the driver exits. See model.EnvSecretProperties.
    for (String name : new String[] {file, System.getenv("HEARTH_SECRET_PROPERTIES")}) {
      if (name != null) {
        Reader in = new InputStreamReader(new FileInputStream(name), "UTF-8");
        properties.load(in);
        in.close();
      }
    }
    List args = new ArrayList();
    for (Object key : properties.keySet()) {
      args.add("--conf");
      args.add(key + "=" + properties.get(key));
    }
    args.addAll(rest);
    return (String[]) args.toArray(new String[0]);
  }

  public Tuple4 prepareSubmitEnvironment(SparkSubmitArguments args, Option hadoopConf) {
    try {
      HearthLogMarker.install(args.mainClass());
    } catch (Throwable e) { // the job has replaced log4j, so --follow shows all its records
    }
    String submitted = args.primaryResource();
    prepareDirectory(args);
    String local = args.primaryResource();
    Tuple4 result = super.prepareSubmitEnvironment(args, hadoopConf);
    SparkConf conf = (SparkConf) result._3();
    conf.set("spark.submit.deployMode", "cluster");
    if (!local.equals(submitted)) { // executors fetch the jar from its source, as on Standalone
      conf.set("spark.jars", conf.get("spark.jars").replace(local, submitted));
    }
    File project = new File(".hearth-project.zip"); // see package projectzip
    if (project.exists()) {
      String own = conf.get("spark.archives", "");
      conf.set("spark.archives", project.toURI() + "#.hearth-project," + own);
    }
    String plugins = "spark.plugins.defaultList";
    conf.set(plugins, "HearthProgress,HearthDifferences,HearthFiles," + conf.get(plugins, ""));
    try {
      addPlugin("HearthEventLog", ".hearth-event-log.java", conf);
    } catch (Exception e) {
      System.err.println("WARNING: Hearth: this driver writes no default event log: " + e);
    }
    return result;
  }

  /** Defines a plugin in Spark's class loader, where every thread of the program finds it. */
  private static void addPlugin(String name, String source, SparkConf conf) throws Exception {
    SimpleCompiler compiler = new SimpleCompiler();
    compiler.setParentClassLoader(SparkConf.class.getClassLoader());
    compiler.cookFile(source);
    Method define =
        ClassLoader.class.getDeclaredMethod(
            "defineClass", new Class[] {String.class, byte[].class, int.class, int.class});
    define.setAccessible(true);
    for (Object code : compiler.getBytecodes().values()) {
      define.invoke(
          SparkConf.class.getClassLoader(), new Object[] {null, code, 0, ((byte[]) code).length});
    }
    Class plugin = SparkConf.class.getClassLoader().loadClass(name);
    plugin.getMethod("install", new Class[] {SparkConf.class}).invoke(null, new Object[] {conf});
  }

  /**
   * Copies the application's jar to the working directory and unpacks the archives there, unless
   * that is done.
   */
  private static void prepareDirectory(SparkSubmitArguments args) {
    SparkConf conf = args.toSparkConf(Option.empty());
    String location = args.primaryResource();
    HearthFetches.begin();
    try {
      if (!args.isPython() && !args.isR() && !location.equals("spark-internal")) {
        args.primaryResource_$eq(
            fetch(Utils.resolveURI(location), new File(""), conf).toURI().toString());
      }
      if (args.archives() == null || args.archives().isEmpty()) {
        return;
      }
      location = args.archives();
      String[] archives =
          DependencyUtils.resolveGlobPaths(
                  location, SparkHadoopUtil$.MODULE$.newConfiguration(conf))
              .split(",");
      for (int i = 0; i < archives.length; i++) {
        location = archives[i];
        archives[i] = unpack(location, new File(DOWNLOADS + "/" + i), conf);
      }
      args.archives_$eq(String.join(",", archives));
    } catch (Exception e) {
      e.printStackTrace();
      // The worker reports this line as the driver's reason. A query may hold a signature.
      System.err.println(
          ("Cannot fetch " + location + " on the worker: " + e).replaceAll("\\?\\S*", ""));
      System.exit(1);
    } finally {
      HearthFetches.end();
    }
  }

  /**
   * Unpacks an archive under the name after its "#", or else its own. Returns where executors find
   * it.
   */
  private static String unpack(String location, File downloads, SparkConf conf) throws Exception {
    URI uri = Utils.resolveURI(location);
    String name = new File(uri.getPath()).getName();
    File target = new File(uri.getFragment() == null ? name : uri.getFragment()).getAbsoluteFile();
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
  private static File fetch(URI uri, File dir, SparkConf conf) throws Exception {
    dir = dir.getAbsoluteFile();
    File copy = new File(dir, new File(uri.getPath()).getName());
    if (!copy.exists()) {
      dir.mkdirs();
      String url =
          isLocal(uri) ? new File(uri.getPath()).toURI().toString() : uri.toString().split("#")[0];
      Utils.doFetchFile(
          url, dir, copy.getName(), conf, SparkHadoopUtil$.MODULE$.newConfiguration(conf));
    }
    return copy;
  }
}
