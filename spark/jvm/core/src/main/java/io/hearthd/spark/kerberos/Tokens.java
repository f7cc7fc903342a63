package io.hearthd.spark.kerberos;

import io.hearthd.spark.internal.Reflection;
import io.hearthd.spark.shim.Shims;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.File;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.security.PrivilegedAction;
import java.security.PrivilegedExceptionAction;
import java.util.Collections;
import java.util.Map;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.security.Credentials;
import org.apache.hadoop.security.UserGroupInformation;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.api.plugin.DriverPlugin;
import org.apache.spark.api.plugin.PluginContext;
import org.apache.spark.deploy.security.HadoopDelegationTokenManager;
import org.apache.spark.rpc.RpcEndpointRef;
import org.apache.spark.rpc.RpcEnv;
import org.apache.spark.rpc.ThreadSafeRpcEndpoint;
import org.apache.spark.scheduler.cluster.CoarseGrainedClusterMessages.UpdateDelegationTokens;
import org.apache.spark.scheduler.cluster.CoarseGrainedSchedulerBackend;
import scala.PartialFunction;
import scala.runtime.AbstractPartialFunction;
import scala.runtime.BoxedUnit;

/**
 * Runs Spark's token manager, which Standalone's backend never starts. The manager obtains and
 * renews the delegation tokens, and the backend sends them to the executors.
 *
 * <p>The manager starts before the backend exists, so that the tokens are ready for the first
 * executor. It therefore reports to this endpoint, which passes its messages on.
 */
public final class Tokens implements DriverPlugin, ThreadSafeRpcEndpoint {
  /** An executor's request for the current tokens, and the key that tells it to make that. */
  private static final String REQUEST = "tokens";

  private static final String RENEWER = "yarn.resourcemanager.principal";

  private static final long FIRST_RETRY_SECONDS = 5L;

  private final ScheduledExecutorService restarts =
      Executors.newSingleThreadScheduledExecutor(
          task -> {
            Thread thread = new Thread(task, "hearth-tokens");
            thread.setDaemon(true);
            return thread;
          });

  private SparkContext context;
  private UserGroupInformation user;
  private SparkConf managerConf;
  private RpcEndpointRef endpoint;
  private volatile HadoopDelegationTokenManager manager;
  private RpcEndpointRef backend;

  /** The manager's latest UpdateDelegationTokens, or null. */
  private Object update;

  /** The latest token of each service. */
  private final Credentials tokens = new Credentials();

  /** The pending restart of the manager, or null. */
  private Future<?> restart;

  /** The delay of the next restart. It doubles until an update is complete. */
  private long retrySeconds = FIRST_RETRY_SECONDS;

  /** Throws unless this release has the internals in use. */
  public static void check() {
    Reflection.requireMethods(
        HadoopDelegationTokenManager.class, "start stop isProviderLoaded obtainDelegationTokens");
    Reflection.requireMethods(CoarseGrainedSchedulerBackend.class, "driverEndpoint");
  }

  @Override
  public Map<String, String> init(SparkContext context, PluginContext unused) {
    this.context = context;
    SparkConf conf = context.conf().clone();
    Login.withKeytab(conf);
    user = currentUser();
    UserGroupInformation real = isProxy() ? user.getRealUser() : user;
    boolean hasKeytab = Login.hasKeytab(conf) && !isProxy();
    // A program that has logged in with a keytab by itself must also serve its executors.
    if (!real.hasKerberosCredentials() || (real.isFromKeytab() && !hasKeytab)) {
      return Collections.emptyMap();
    }
    Configuration hadoop = context.hadoopConfiguration();
    if (hadoop.get(RENEWER, "").isEmpty()) { // Hadoop's input formats, as of textFile, need one
      hadoop.set(RENEWER, user.getUserName());
    }
    if (context.isLocal() || !mayCarryTokens(conf, hasKeytab)) {
      return Collections.emptyMap();
    }
    if (hasKeytab) {
      conf.set(Login.KEYTAB, new File(Login.keytabOf(conf)).toURI().toString());
    } else { // no ResourceManager renews the first tokens, so the driver must obtain new ones
      conf.remove("spark.kerberos.principal");
      conf.remove(Login.KEYTAB);
      conf.set("spark.kerberos.renewal.credentials", "ccache");
    }
    managerConf = conf;
    endpoint = rpcEnv().setupEndpoint("HearthTokens", this);
    restarts.execute(this::awaitBackend); // before the checks of updates, which can block
    startManager();
    return Collections.singletonMap(REQUEST, "true");
  }

  /** Reports whether the driver impersonates a user, as with spark-submit --proxy-user. */
  private boolean isProxy() {
    return user.getRealUser() != null;
  }

  /** Replaces any manager, and blocks until the new one has tried to obtain tokens. */
  private void startManager() {
    if (manager != null) {
      manager.stop();
    }
    manager =
        new HadoopDelegationTokenManager(managerConf, context.hadoopConfiguration(), endpoint);
    byte[] first = isProxy() ? obtainAsProxy() : manager.start();
    if (first == null) { // the manager itself would wait for an hour
      retry();
      return;
    }
    synchronized (this) {
      tokens.addAll(parse(first));
    }
  }

  /**
   * Spark's manager refuses to start for a proxy user, but can obtain its tokens once. Like start,
   * this sends an update, and returns null after a failure.
   */
  private byte[] obtainAsProxy() {
    // A user who has a token authenticates with it, and then gets no new one.
    UserGroupInformation fresh =
        UserGroupInformation.createProxyUser(user.getUserName(), user.getRealUser());
    Credentials obtained = new Credentials();
    try {
      fresh.doAs(
          (PrivilegedExceptionAction<Void>)
              () -> {
                manager.obtainDelegationTokens(obtained);
                FileSystem.closeAllForUGI(fresh);
                return null;
              });
    } catch (IOException | InterruptedException | RuntimeException e) {
      System.err.println("WARNING: Hearth: cannot obtain delegation tokens for " + user + ": " + e);
      return null;
    }
    user.addCredentials(obtained); // the driver needs one for Hive's metastore
    byte[] serialized = serialize(obtained);
    endpoint.send(new UpdateDelegationTokens(serialized));
    return serialized;
  }

  private static byte[] serialize(Credentials credentials) {
    ByteArrayOutputStream serialized = new ByteArrayOutputStream();
    try {
      credentials.writeTokenStorageToStream(new DataOutputStream(serialized));
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
    return serialized.toByteArray();
  }

  private static Credentials parse(byte[] serialized) {
    Credentials credentials = new Credentials();
    try {
      credentials.readTokenStorageStream(new DataInputStream(new ByteArrayInputStream(serialized)));
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
    return credentials;
  }

  private static UserGroupInformation currentUser() {
    try {
      return UserGroupInformation.getCurrentUser();
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  /** Whoever reads a token can act as its owner. A job with a ticket may need none. */
  private static boolean mayCarryTokens(SparkConf conf, boolean hasKeytab) {
    boolean hasTls =
        conf.getBoolean("spark.ssl.rpc.enabled", false)
            && !org.apache.spark.package$.MODULE$.SPARK_VERSION().startsWith("3.");
    boolean hasCipher =
        conf.getBoolean("spark.network.crypto.enabled", false)
            || conf.getBoolean("spark.authenticate.enableSaslEncryption", false);
    if (conf.getBoolean("spark.authenticate", false) && (hasTls || hasCipher)) {
      return true;
    }
    String problem =
        "executors cannot get Kerberos delegation tokens, because Spark's RPC is not encrypted; use"
            + " a cluster with TLS, and leave spark.network.crypto.enabled on";
    if (hasKeytab) {
      throw new IllegalArgumentException(problem);
    }
    System.err.println("WARNING: Hearth: " + problem);
    return false;
  }

  /**
   * Spark has no hook between the backend's creation and the first executor, which needs tokens to
   * fetch its jars. The end of the context's start is too late, because it may wait for executors.
   */
  private void awaitBackend() {
    while (context.schedulerBackend() == null && !context.isStopped()) {
      LockSupport.parkNanos(TimeUnit.MILLISECONDS.toNanos(10L));
    }
    if (context.schedulerBackend() instanceof CoarseGrainedSchedulerBackend) {
      synchronized (this) {
        backend = ((CoarseGrainedSchedulerBackend) context.schedulerBackend()).driverEndpoint();
        forward();
      }
    }
  }

  private synchronized void forward() {
    if (backend != null && update != null) {
      backend.send(update);
    }
  }

  @Override
  public RpcEnv rpcEnv() {
    return context.env().rpcEnv();
  }

  /** Takes the messages of the manager. */
  @Override
  public PartialFunction<Object, BoxedUnit> receive() {
    return new Updates();
  }

  private final class Updates extends AbstractPartialFunction<Object, BoxedUnit> {
    @Override
    public boolean isDefinedAt(Object message) {
      return message.getClass().getName().endsWith("$UpdateDelegationTokens");
    }

    @Override
    public BoxedUnit apply(Object message) {
      synchronized (Tokens.this) {
        update = message;
        forward();
        Credentials renewed = parse((byte[]) Reflection.call(message, "tokens"));
        tokens.addAll(renewed);
        boolean hasFewer = renewed.numberOfTokens() < tokens.numberOfTokens();
        restarts.execute(() -> retryIfIncomplete(renewed, hasFewer));
      }
      return BoxedUnit.UNIT;
    }
  }

  /**
   * If a file system is down at the start or at a renewal, Spark only logs that. It then knows of
   * no token that expires, and never asks again.
   */
  private void retryIfIncomplete(Credentials renewed, boolean hasFewer) {
    PrivilegedAction<Boolean> areMissing =
        () -> FileSystemTokens.areMissing(renewed, managerConf, context.hadoopConfiguration());
    if (hasFewer || (manager.isProviderLoaded("hadoopfs") && user.doAs(areMissing))) {
      retry();
      return;
    }
    synchronized (this) {
      retrySeconds = FIRST_RETRY_SECONDS;
    }
  }

  /** Schedules the start of a new manager. */
  private synchronized void retry() {
    if (restart != null) {
      restart.cancel(false);
    }
    long longest = managerConf.getTimeAsSeconds("spark.security.credentials.retryWait", "5m");
    retrySeconds = Math.min(retrySeconds, longest);
    restart = restarts.schedule(this::startManager, retrySeconds, TimeUnit.SECONDS);
    retrySeconds *= 2L;
  }

  /** Serves fetchInExecutor. */
  @Override
  public synchronized Object receive(Object message) {
    return serialize(tokens);
  }

  /**
   * Spark gives an executor the tokens before it registers, and updates only those that have
   * registered, so it can miss a renewal. A plugin starts after that, and before the first task.
   */
  public static void fetchInExecutor(PluginContext driver, Map<String, String> conf) {
    if (!conf.containsKey(REQUEST)) {
      return;
    }
    try {
      Credentials current = parse((byte[]) driver.ask(REQUEST));
      UserGroupInformation.setConfiguration(Shims.storage().hadoopConf(driver.conf()));
      currentUser().addCredentials(current);
    } catch (Exception e) {
      throw new IllegalStateException("cannot get the delegation tokens from the driver", e);
    }
  }

  @Override
  public void shutdown() {
    restarts.shutdownNow();
    if (manager != null) {
      manager.stop();
    }
  }
}
