import java.io.File;
import java.lang.reflect.Field;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;

import org.apache.spark.SecurityManager;
import org.apache.spark.SparkConf;
import org.apache.spark.deploy.ExternalShuffleService;
import org.apache.spark.network.TransportContext;
import org.apache.spark.network.crypto.AuthServerBootstrap;
import org.apache.spark.network.shuffle.ExternalShuffleBlockResolver;
import org.apache.spark.network.util.TransportConf;
import org.apache.spark.util.Utils;

/**
 * Runs Spark's ExternalShuffleService. Its own main method listens on all addresses and never
 * forgets an application, because only Spark's worker can call applicationRemoved.
 *
 * Janino, which ships with Spark, compiles this file at startup. It has no generics or lambdas.
 */
public class ShuffleService {
    private static final long SWEEP_INTERVAL_MS = 10000;

    /** The arguments are the bind address, the port, the worker's work directory and whether to encrypt. */
    public static void main(String[] args) {
        try {
            serve(args[0], Integer.parseInt(args[1]), args[2], args[3]);
        } catch (Throwable t) {
            t.printStackTrace();
            System.exit(1);
        }
    }

    private static void serve(String bind, int port, String workDir, String encrypt) throws Exception {
        SparkConf conf = new SparkConf();
        Utils.loadDefaultSparkProperties(conf, null);
        conf.set("spark.shuffle.service.enabled", "true");
        conf.set("spark.local.dir", new File("").getAbsolutePath()); // for the recovery database
        if (System.getenv("_SPARK_AUTH_SECRET") != null) {
            conf.set("spark.authenticate", "true");
            // Without it, an executor that wants encryption silently falls back to plain SASL.
            conf.setIfMissing("spark.network.crypto.enabled", encrypt);
        }
        SecurityManager security = new SecurityManager(
            conf, SecurityManager.$lessinit$greater$default$2(), SecurityManager.$lessinit$greater$default$3());
        ExternalShuffleService service = new ExternalShuffleService(conf, security);

        TransportConf transport = (TransportConf) field(service, "transportConf");
        List bootstraps = new ArrayList();
        if (security.isAuthenticationEnabled()) {
            bootstraps.add(new AuthServerBootstrap(transport, security));
        }
        new TransportContext(transport, service.getBlockHandler(), true).createServer(bind, port, bootstraps);
        System.err.println("Shuffle service listening on " + bind + ":" + port);

        while (true) {
            forgetEndedApps(service, workDir);
            Thread.sleep(SWEEP_INTERVAL_MS);
        }
    }

    /** The worker removes an application's scratch directory when the application has ended. */
    private static void forgetEndedApps(ExternalShuffleService service, String workDir) throws Exception {
        Map executors = (Map) field(service.getBlockHandler().getBlockResolver(), "executors");
        Set apps = new HashSet();
        for (Object key : executors.keySet()) {
            apps.add(((ExternalShuffleBlockResolver.AppExecId) key).appId);
        }
        for (Object app : apps) {
            if (!new File(workDir + "/" + app + "/scratch").exists()) {
                // The worker deletes the files. The paths in the registry came from a client.
                service.getBlockHandler().applicationRemoved((String) app, false);
            }
        }
    }

    private static Object field(Object owner, String name) throws Exception {
        Field field = owner.getClass().getDeclaredField(name);
        field.setAccessible(true);
        return field.get(owner);
    }
}
