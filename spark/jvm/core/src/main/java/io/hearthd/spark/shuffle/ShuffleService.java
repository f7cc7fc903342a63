package io.hearthd.spark.shuffle;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.File;
import java.io.IOException;
import java.lang.reflect.Field;
import java.nio.file.Files;
import java.util.ArrayList;
import java.util.List;
import org.apache.spark.SecurityManager;
import org.apache.spark.SparkConf;
import org.apache.spark.deploy.ExternalShuffleService;
import org.apache.spark.network.TransportContext;
import org.apache.spark.network.crypto.AuthServerBootstrap;
import org.apache.spark.network.server.TransportServerBootstrap;
import org.apache.spark.network.shuffle.ExternalShuffleBlockResolver;
import org.apache.spark.network.util.TransportConf;
import org.apache.spark.util.Utils;

/**
 * Runs Spark's external shuffle service for users who do not trust each other. Spark's own main
 * method listens on all addresses, has one secret, opens the paths that clients name, and never
 * forgets an application. Here, the worker's grant (launch.GrantFile in Go) gives each application
 * a secret and directories, and no path below those directories may contain a symbolic link.
 */
public final class ShuffleService {
  static final long SWEEP_INTERVAL_MS = 10000;

  private static String workDir;

  private ShuffleService() {}

  /**
   * The arguments are the bind address, the port, the worker's work directory and whether to
   * authenticate.
   */
  public static void main(String[] args) {
    try {
      workDir = args[2];
      serve(args[0], Integer.parseInt(args[1]), Boolean.parseBoolean(args[3]));
    } catch (Throwable t) {
      t.printStackTrace();
      System.exit(1);
    }
  }

  static void serve(String bind, int port, boolean authenticate) throws Exception {
    SparkConf conf = new SparkConf();
    Utils.loadDefaultSparkProperties(conf, null);
    conf.set("spark.shuffle.service.enabled", "true");
    conf.set("spark.local.dir", new File("").getAbsolutePath()); // for the recovery database
    conf.set("spark.network.auth.requireAuthForStreamRequests", "true");
    // SASL still works.
    conf.setIfMissing("spark.network.crypto.enabled", String.valueOf(authenticate));
    SecurityManager security =
        new SecurityManager(
            conf,
            SecurityManager.$lessinit$greater$default$2(),
            SecurityManager.$lessinit$greater$default$3());

    // Spark's service only interprets the configuration, which differs between releases.
    ExternalShuffleService stock = new ExternalShuffleService(conf, security);
    TransportConf transport =
        (TransportConf) get(ExternalShuffleService.class, "transportConf", stock);
    File database =
        (File)
            get(
                ExternalShuffleBlockResolver.class,
                "registeredExecutorFile",
                stock.getBlockHandler().getBlockResolver());
    stock.getBlockHandler().close();

    Resolver resolver = new Resolver(transport, database);
    List<TransportServerBootstrap> bootstraps = new ArrayList<>();
    if (authenticate || security.isAuthenticationEnabled()) {
      bootstraps.add(
          (channel, handler) -> {
            Handshake handshake = new Handshake(conf);
            return new AuthServerBootstrap(new TransportConf("shuffle", handshake), handshake)
                .doBootstrap(channel, handler);
          });
    }
    new TransportContext(transport, new Handler(resolver), true)
        .createServer(bind, port, bootstraps);
    System.err.println("Shuffle service listening on " + bind + ":" + port);

    while (true) {
      resolver.forgetEndedApps();
      Thread.sleep(SWEEP_INTERVAL_MS);
    }
  }

  static Field field(Class<?> type, String name) throws ReflectiveOperationException {
    Field field = type.getDeclaredField(name);
    field.setAccessible(true);
    return field;
  }

  static Object get(Class<?> type, String name, Object owner) throws ReflectiveOperationException {
    return field(type, name).get(owner);
  }

  static File grantFile(String app) {
    if (!app.matches("app-[0-9-]+")) {
      throw new SecurityException("not an application ID");
    }
    return new File(workDir + "/" + app + "/.hearth-shuffle");
  }

  /** Returns an application's secret, followed by its directories. */
  static String[] grant(String app) {
    try {
      return new String(Files.readAllBytes(grantFile(app).toPath()), UTF_8).split("\0");
    } catch (IOException e) {
      throw new SecurityException(app + " has no executor files on this worker", e);
    }
  }
}
