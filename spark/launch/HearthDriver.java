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
 * Runs a cluster-mode driver. It is SparkSubmit in client mode, as on Kubernetes, with four additions:
 * it prepares the working directory, the application reads the deploy mode "cluster", uploaded files
 * stay off a file server that does not authenticate, and it writes a bounded event log by default.
 *
 * Janino, which ships with Spark, compiles this file at startup. It has no generics or lambdas.
 */
public class HearthDriver extends SparkSubmit {
    /** Holds the downloads that must not appear in the working directory. */
    private static final String DOWNLOADS = ".hearth-downloads";
    /** guard.UploadsDir. The driver and each executor have their own. */
    private static final String UPLOADS = ".hearth-uploads";
    /** connect/FileServerGuard.java, which only a Spark Connect server has. */
    private static final String GUARD = ".hearth-file-server.java";
    /** HearthAllocation.java, which only policy=fair adds. */
    private static final String ALLOCATION = ".hearth-allocation.java";

    /** The names of the files in UPLOADS. */
    private final List uploads = new ArrayList();

    /**
     * The arguments are "prepare" or "run", the properties file, and the arguments of spark-submit.
     * "prepare" only fills the working directory, for a JVM that needs the files on its class path.
     */
    public static void main(String[] args) throws Exception {
        String[] submitArgs = withProperties(args[1], Arrays.asList(args).subList(2, args.length));
        chooseIvyHome();
        HearthDriver driver = new HearthDriver();
        driver.linkUploads();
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

    /** Lets --packages work for an account without a usable home on this worker. spark.jars.ivy overrides it. */
    private static void chooseIvyHome() {
        if (System.getProperty("ivy.home") == null && !new File(System.getProperty("user.home")).canWrite()) {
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
        String submitted = args.primaryResource();
        prepareDirectory(args);
        String local = args.primaryResource();
        Tuple4 result = super.prepareSubmitEnvironment(args, hadoopConf);
        SparkConf conf = (SparkConf) result._3();
        conf.set("spark.submit.deployMode", "cluster");
        if (!local.equals(submitted)) { // executors fetch the jar from its source, as on Standalone
            conf.set("spark.jars", conf.get("spark.jars").replace(local, submitted));
        }
        try {
            bypassFileServer(conf);
        } catch (Exception e) {
            throw new IllegalStateException("cannot keep uploaded files off Spark's file server", e);
        }
        try {
            addPlugin("HearthEventLog", ".hearth-event-log.java", conf);
        } catch (Exception e) {
            System.err.println("WARNING: Hearth: this driver writes no default event log: " + e);
        }
        try {
            if (new File(ALLOCATION).exists() && conf.getBoolean("spark.dynamicAllocation.enabled", false)) {
                addPlugin("HearthAllocation", ALLOCATION, conf);
            }
        } catch (Throwable e) { // also a LinkageError
            System.err.println("WARNING: Hearth: barrier stages need spark.dynamicAllocation.enabled=false: " + e);
        }
        try {
            if (new File(GUARD).exists() && new File(UPLOADS + ".list").exists()) { // the list marks an open file server
                addPlugin("FileServerGuard", GUARD, conf);
            }
        } catch (Throwable e) { // also a LinkageError
            System.err.println("WARNING: Hearth: this driver's file server may not authenticate downloads: " + e);
        }
        return result;
    }

    /** Defines a plugin in Spark's class loader, where every thread of the program finds it. */
    private static void addPlugin(String name, String source, SparkConf conf) throws Exception {
        SimpleCompiler compiler = new SimpleCompiler();
        compiler.setParentClassLoader(SparkConf.class.getClassLoader());
        compiler.cookFile(source);
        Method define = ClassLoader.class.getDeclaredMethod("defineClass", new Class[] {String.class, byte[].class, int.class, int.class});
        define.setAccessible(true);
        for (Object code : compiler.getBytecodes().values()) {
            define.invoke(SparkConf.class.getClassLoader(), new Object[] {null, code, 0, ((byte[]) code).length});
        }
        Class plugin = SparkConf.class.getClassLoader().loadClass(name);
        plugin.getMethod("install", new Class[] {SparkConf.class}).invoke(null, new Object[] {conf});
    }

    /** Fills UPLOADS if the worker has listed files for it. */
    private void linkUploads() throws Exception {
        File list = new File(UPLOADS + ".list");
        if (list.length() == 0L) {
            return;
        }
        for (String name : new String(Files.readAllBytes(list.toPath()), "UTF-8").split("\0")) {
            uploads.add(name);
            // SparkContext.addJar looks for a jar without decoding its URL.
            for (File link : new File[] {new File(UPLOADS, name), new File(UPLOADS, uploadURI(name, null).getRawPath())}) {
                if (!link.exists()) {
                    link.getParentFile().mkdirs();
                    Files.createLink(link.toPath(), new File(name).toPath());
                }
            }
        }
    }

    /** Spark serves only file: URLs itself. This Hadoop mount point resolves to UPLOADS in every process. */
    private static URI uploadURI(String name, String fragment) throws Exception {
        return new URI("viewfs", "hearth", "/" + name, null, fragment);
    }

    /** Replaces the paths of uploaded files with their uploadURI. */
    private void bypassFileServer(SparkConf conf) throws Exception {
        for (String key : new String[] {"spark.files", "spark.jars", "spark.archives"}) {
            String[] entries = conf.get(key, "").split(",");
            for (int i = 0; i < entries.length; i++) {
                URI uri = Utils.resolveURI(entries[i]);
                String name = findUpload(uri);
                if (name != null) {
                    entries[i] = uploadURI(name, uri.getFragment()).toString();
                    conf.set(key, String.join(",", entries));
                    conf.set("spark.hadoop.fs.viewfs.mounttable.hearth.linkMergeSlash", "file:///proc/self/cwd/" + UPLOADS);
                }
            }
        }
    }

    /** Returns the name of the uploaded file at uri, or null. */
    private String findUpload(URI uri) throws Exception {
        if (!uri.getScheme().equals("file") || !new File(uri.getPath()).isFile()) {
            return null;
        }
        for (Object name : uploads) {
            if (Files.isSameFile(new File(uri.getPath()).toPath(), new File(UPLOADS, (String) name).toPath())) {
                return (String) name;
            }
        }
        return null;
    }

    /** Copies the application's jar to the working directory and unpacks the archives there, unless that is done. */
    private static void prepareDirectory(SparkSubmitArguments args) {
        SparkConf conf = args.toSparkConf(Option.empty());
        String location = args.primaryResource();
        try {
            if (!args.isPython() && !args.isR() && !location.equals("spark-internal")) {
                args.primaryResource_$eq(fetch(Utils.resolveURI(location), new File(""), conf).toURI().toString());
            }
            if (args.archives() == null || args.archives().isEmpty()) {
                return;
            }
            location = args.archives();
            String[] archives = DependencyUtils.resolveGlobPaths(location, SparkHadoopUtil$.MODULE$.newConfiguration(conf)).split(",");
            for (int i = 0; i < archives.length; i++) {
                location = archives[i];
                archives[i] = unpack(location, new File(DOWNLOADS + "/" + i), conf);
            }
            args.archives_$eq(String.join(",", archives));
        } catch (Exception e) {
            e.printStackTrace();
            // The worker reports this line as the driver's reason. A query may hold a signature.
            System.err.println(("Cannot fetch " + location + " on the worker: " + e).replaceAll("\\?\\S*", ""));
            System.exit(1);
        }
    }

    /** Unpacks an archive under the name after its "#", or else its own. Returns where executors find it. */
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
            String url = isLocal(uri) ? new File(uri.getPath()).toURI().toString() : uri.toString().split("#")[0];
            Utils.doFetchFile(url, dir, copy.getName(), conf, SparkHadoopUtil$.MODULE$.newConfiguration(conf));
        }
        return copy;
    }
}
