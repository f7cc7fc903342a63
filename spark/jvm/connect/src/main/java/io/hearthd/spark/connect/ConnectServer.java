package io.hearthd.spark.connect;

import io.hearthd.spark.Directories;
import io.hearthd.spark.Plugins;
import io.hearthd.spark.Release;
import io.hearthd.spark.StockSpark;
import io.hearthd.spark.files.JobDirectory;
import io.hearthd.spark.relay.Relay;
import java.io.File;
import java.net.InetAddress;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.TimeUnit;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.spark.ExecutorAllocationClient;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.sql.SparkSession;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.connect.service.SessionHolderInfo;
import org.apache.spark.sql.connect.service.SparkConnectService;
import org.apache.spark.sql.connect.service.SparkConnectService$;
import org.apache.spark.sql.connect.service.SparkConnectSessionManager;
import org.apache.spark.sql.streaming.StreamingQuery;
import org.sparkproject.connect.grpc.Metadata;
import scala.Function1;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;
import scala.runtime.BoxedUnit;

/**
 * Runs Spark's own Connect server on loopback, relays the masters' connections to it, and exits
 * with 0 once it is idle. The first two arguments are the idle timeout and the start timeout, in
 * ms.
 */
public final class ConnectServer {
  /**
   * The idle timeout of a server that should leave. It spans the gaps between the queries of one
   * cell.
   */
  private static final long LEAVE_IDLE_MS = 3000L;

  /** How long a server that has yielded waits for the leader's kill, which records the reason. */
  private static final long KILL_WAIT_MS = 15000L;

  private static final String INTERCEPTORS = "spark.connect.grpc.interceptor.classes";
  private static final String REDACTION = "spark.redaction.regex";

  /** The classes with the slowest static initializers that every SparkSession needs. */
  private static final List<String> SLOW_SQL_CLASSES =
      List.of(
          "org.apache.spark.sql.ml.InternalFunctionRegistration$", // starts Scala's reflection
          "org.apache.spark.sql.catalyst.analysis.FunctionRegistry$",
          "org.apache.spark.sql.internal.SQLConf$");

  static volatile String token;
  static volatile SparkContext context;
  private static volatile SparkSession spark;
  private static volatile long startDeadlineNanos;

  // Guarded by the class.
  private static int calls;
  private static boolean used;
  private static long lastBusyNanos;
  private static String leaveReason;
  private static boolean stopping;
  private static String yieldReason;
  private static long yieldNanos;

  private ConnectServer() {}

  public static void main(String[] args) throws Exception {
    startDeadlineNanos = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(Long.parseLong(args[1]));
    try {
      boolean isStock = StockSpark.isChosen(new SparkConf());
      start(isStock);
      if (!isStock) {
        new Thread(new Warmer(context)).start();
      }
      serve(Long.parseLong(args[0]));
    } catch (Throwable e) {
      // The relay's thread would keep the JVM alive. The worker reports this line as the reason.
      System.err.print("Exception in thread \"main\" ");
      e.printStackTrace();
      System.exit(1);
    }
    System.exit(0);
  }

  private static void start(boolean isStock) throws Exception {
    token = Relay.deriveToken();
    SparkConf conf = new SparkConf();
    conf.setExecutorEnv(
        "HEARTH_SPARK_CONNECT_PORT",
        String.valueOf(new Relay().listen(conf.get("spark.driver.bindAddress"))));
    conf.set(
        "spark.connect.grpc.binding.address", InetAddress.getLoopbackAddress().getHostAddress());
    conf.set("spark.connect.grpc.binding.port", "0");
    conf.set("spark.connect.authenticate.token", token);
    if (conf.contains(REDACTION)) { // Spark's default keeps the token out of the UI and event logs
      conf.set(REDACTION, conf.get(REDACTION) + "|connect.authenticate.token");
    }
    redactRequests(conf);
    SqlCommands.register(conf);
    boolean adaptsSpark = !isStock && Release.problem() == null;
    boolean adaptsSessions = adaptsSpark && hasSessionInternals();
    if (adaptsSessions) {
      Plugins.add(conf, Sessions.class);
    }
    // The cache would keep each version of a project until the executor exits.
    conf.setIfMissing("spark.files.useFetchCache", "false");
    // The last one runs first, so the others see no heartbeats.
    conf.set(
        INTERCEPTORS,
        (conf.contains(INTERCEPTORS) ? conf.get(INTERCEPTORS) + "," : "") + Calls.class.getName());
    JobDirectory.CURRENT.serveNotebooks();
    context = createContext(conf);
    String[] project = conf.get("spark.hearth.connect.project", "").split("/\\./");
    SparkSession.Builder builder = SparkSession.builder().sparkContext(context).config(conf);
    if (adaptsSpark) {
      CatalogWatch watch = new CatalogWatch();
      addCheckRule(builder, session -> watch);
      addCheckRule(builder, FreshReads::new);
      StreamedResults.install(builder);
      builder.withExtensions(
          extensions -> {
            extensions.injectPlanNormalizationRule(SessionCaches::new);
            return BoxedUnit.UNIT;
          });
    }
    if (adaptsSessions) {
      addCheckRule(builder, StreamArtifacts::new);
    }
    spark = builder.getOrCreate();
    // Rejects an invalid SQL property now; in a call, that leaves the client hanging.
    spark.sessionState();
    // As on the laptop, relative paths start beside the notebook.
    if (project.length > 1 && !Directories.hasChdir()) {
      Path directory = new Path(new File(project[1]).getAbsolutePath());
      FileSystem.getLocal(context.hadoopConfiguration()).setWorkingDirectory(directory);
    }
    SparkConnectService.start(context);
    synchronized (ConnectServer.class) {
      lastBusyNanos = System.nanoTime();
    }
    Relay.sparkPort = SparkConnectService$.MODULE$.localPort();
  }

  private static void addCheckRule(
      SparkSession.Builder builder,
      Function1<SparkSession, Function1<LogicalPlan, BoxedUnit>> ruleOfSession) {
    builder.withExtensions(
        extensions -> {
          extensions.injectCheckRule(ruleOfSession);
          return BoxedUnit.UNIT;
        });
  }

  /** Returns the session from which those of the clients derive. */
  static SparkSession session() {
    return spark;
  }

  /** Reports whether this build has what Sessions and StreamArtifacts use, and warns if not. */
  static boolean hasSessionInternals() {
    try {
      Sessions.checkInternals();
      StreamArtifacts.checkInternals();
      return true;
    } catch (ReflectiveOperationException | RuntimeException | LinkageError e) {
      System.err.println(
          "WARNING: Hearth: this build of Spark differs from the tested builds ("
              + e
              + "), so closed sessions keep their Python processes and files, and a stream's UDFs"
              + " lack the project. Upgrade Hearth, or choose another release of Spark.");
      return false;
    }
  }

  /**
   * Creates the SparkContext while another thread initializes Spark SQL, which takes about as long.
   * Two threads that initialize Spark SQL's classes can deadlock, because those refer to each
   * other. So the thread has exited before this method returns, and does not run beside third-party
   * code.
   */
  private static SparkContext createContext(SparkConf conf) throws InterruptedException {
    Thread initializer = new Thread(ConnectServer::initializeSql);
    if (!hasThirdPartyCode(conf)) {
      initializer.start();
    }
    SparkContext created = new SparkContext(conf);
    initializer.join();
    return created;
  }

  private static void initializeSql() {
    for (String name : SLOW_SQL_CLASSES) {
      try {
        Class.forName(name);
      } catch (ClassNotFoundException e) {
        // Another release or a custom build may lack it.
      }
    }
  }

  /** Reports whether the constructor of a SparkContext would run code that may use Spark SQL. */
  private static boolean hasThirdPartyCode(SparkConf conf) {
    for (String plugin : conf.get(Plugins.PROPERTY, "").split(",")) {
      if (!plugin.isEmpty() && !plugin.startsWith("io.hearthd.")) {
        return true;
      }
    }
    return conf.contains("spark.plugins")
        || conf.contains("spark.extraListeners")
        || conf.contains("spark.shuffle.manager")
        || conf.contains("spark.shuffle.sort.io.plugin.class");
  }

  /**
   * Keeps requests, which include the options of a JDBC source, out of the descriptions of jobs and
   * stages. A group can read those. The Connect tab has another format, and still shows them to the
   * owner.
   */
  private static void redactRequests(SparkConf conf) {
    String property = "spark.sql.redaction.string.regex";
    String request = "(?s:^session_id: .*)"; // the first field of an ExecutePlanRequest
    String own = conf.get(property, conf.get("spark.redaction.string.regex", ""));
    conf.set(property, own.isEmpty() ? request : request + "|" + own);
  }

  /** Returns once the server is stopping. */
  private static void serve(long idleMs) throws Exception {
    while (true) {
      Thread.sleep(500L);
      if (context.isStopped()) {
        throw new IllegalStateException("the SparkContext has stopped");
      }
      pollQueries();
      SessionCaches.sweep(); // frees the executors, also after a session's timeout
      ThriftCalls.sweep();
      if (stopIfIdle(idleMs)) {
        return;
      }
    }
  }

  static void pollQueries() {
    // A query has no call while its client reattaches.
    if (SparkConnectService.listActiveExecutions().isRight() || ThriftCalls.isRunningQuery()) {
      markBusy();
    }
    // The class of the values is in another package in Spark 4.0.
    Map<UUID, ? extends StreamingQuery> streams = spark.sharedState().activeStreamingQueries();
    for (StreamingQuery query : streams.values()) {
      markBusy();
      renewSession(query);
    }
  }

  /** Keeps a session from expiring, which would stop its streaming query. */
  private static void renewSession(StreamingQuery query) {
    String id = ((org.apache.spark.sql.classic.SparkSession) query.sparkSession()).sessionUUID();
    SessionHolderInfo session = activeSessions().get(id);
    if (session != null) { // this counts as an access
      SparkConnectService$.MODULE$.sessionManager().getIsolatedSessionIfPresent(session.key());
    }
  }

  /** Returns the sessions that have not ended, by the UUIDs of their SparkSessions. */
  static Map<String, SessionHolderInfo> activeSessions() {
    SparkConnectSessionManager sessions = SparkConnectService$.MODULE$.sessionManager();
    Map<String, SessionHolderInfo> active = new HashMap<>();
    for (SessionHolderInfo session : CollectionConverters.asJava(sessions.listActiveSessions())) {
      active.put(session.serverSessionId(), session);
    }
    return active;
  }

  /** Drops the cached data that may come from a file that ProjectMirror has replaced. */
  static void refreshCaches() {
    if (countSessions() > 1) {
      spark.catalog().refreshByPath(System.getProperty("user.dir"));
    } else {
      spark.catalog().clearCache();
    }
  }

  private static long msSince(long nanos) {
    return TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - nanos);
  }

  private static synchronized void markBusy() {
    lastBusyNanos = System.nanoTime();
  }

  /** Until the start deadline, a master may hold the first call for want of an executor. */
  private static synchronized boolean stopIfIdle(long idleMs) {
    if (yieldReason != null) {
      return msSince(yieldNanos) >= KILL_WAIT_MS;
    }
    String reason = leaveReason;
    leaveReason = null; // the leader repeats it for as long as it applies
    if (reason == null
        && msSince(lastBusyNanos) >= idleMs
        && (used || msSince(startDeadlineNanos) >= idleMs)) {
      reason = "it has been idle for " + idleMs / 1000L + " s";
    }
    stopping =
        reason != null && calls == 0 && msSince(lastBusyNanos) >= Math.min(idleMs, LEAVE_IDLE_MS);
    if (stopping) {
      System.err.println("Stopping the Spark Connect server: " + reason);
    }
    return stopping;
  }

  /** Activity.Idle in package spark/connect. */
  private static synchronized long idleForMs() {
    long ms = msSince(lastBusyNanos);
    return calls == 0 && ms >= LEAVE_IDLE_MS && (used || msSince(startDeadlineNanos) >= 0L)
        ? ms
        : 0L;
  }

  private static int countSessions() {
    if (!isUsed()) {
      return 0; // the session of the warm-up belongs to no client
    }
    return activeSessions().size() + ThriftCalls.sessionIds().size();
  }

  static synchronized Metadata activity() {
    Metadata out = new Metadata();
    out.put(Calls.key("hearth-idle"), idleForMs() + "ms");
    out.put(Calls.key("hearth-sessions"), String.valueOf(countSessions()));
    if (yieldReason != null) {
      out.put(Calls.key("hearth-yielded"), yieldReason);
    }
    return out;
  }

  private static synchronized boolean mayYield(long afterMs) {
    return !stopping && idleForMs() >= (countSessions() > 0 ? Math.max(afterMs, 1L) : 1L);
  }

  /** Shares its lock with beginCall, so a call either keeps the server or is refused. */
  static synchronized void yieldServer(String reason, long afterMs) {
    if (mayYield(afterMs)) {
      stopping = true;
      yieldReason = reason;
      yieldNanos = System.nanoTime();
      System.err.println("Stopping the Spark Connect server: " + reason);
    }
  }

  /**
   * Releases executors as dynamic allocation does, which spares one that has got a task meanwhile.
   */
  static void yieldExecutors(String reason, long afterMs, String ids) {
    if (mayYield(afterMs)) {
      System.err.println("Releasing executors " + ids + " of the Spark Connect server: " + reason);
      Seq<String> executors =
          CollectionConverters.asScala(List.of(ids.split(",")).iterator()).toList();
      ((ExecutorAllocationClient) context.schedulerBackend())
          .killExecutors(executors, false, false, false);
    }
  }

  static synchronized void leave(String reason) {
    leaveReason = reason;
  }

  static synchronized boolean beginCall() {
    calls++;
    used = true;
    return !stopping;
  }

  static synchronized boolean isUsed() {
    return used;
  }

  static synchronized void endCall() {
    calls--;
    markBusy();
  }
}
