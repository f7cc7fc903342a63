package io.hearthd.spark.connect;

import io.hearthd.spark.Plugins;
import io.hearthd.spark.Release;
import io.hearthd.spark.StockSpark;
import io.hearthd.spark.relay.Relay;
import java.io.File;
import java.net.InetAddress;
import java.net.URLDecoder;
import java.nio.charset.StandardCharsets;
import java.security.MessageDigest;
import java.util.Arrays;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.TimeUnit;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.spark.ExecutorAllocationClient;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.api.java.JavaRDD;
import org.apache.spark.api.java.JavaSparkContext;
import org.apache.spark.sql.SparkSession;
import org.apache.spark.sql.connect.service.SessionHolderInfo;
import org.apache.spark.sql.connect.service.SparkConnectService;
import org.apache.spark.sql.connect.service.SparkConnectService$;
import org.apache.spark.sql.connect.service.SparkConnectSessionManager;
import org.apache.spark.sql.streaming.StreamingQuery;
import org.sparkproject.connect.grpc.Context;
import org.sparkproject.connect.grpc.Metadata;
import org.sparkproject.connect.grpc.ServerCall;
import org.sparkproject.connect.grpc.ServerCallHandler;
import org.sparkproject.connect.grpc.ServerInterceptor;
import org.sparkproject.connect.grpc.Status;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Runs Spark's own Connect server on loopback, relays the masters' connections to it, and exits
 * with 0 once it is idle. The first two arguments are the idle timeout and the start timeout, in
 * ms.
 */
public class ConnectServer {
  /**
   * The idle timeout of a server that should leave. It spans the gaps between the queries of one
   * cell.
   */
  private static final long LEAVE_IDLE_MS = 3000L;

  /** How long a server that has yielded waits for the leader's kill, which records the reason. */
  private static final long KILL_WAIT_MS = 15000L;

  private static final String INTERCEPTORS = "spark.connect.grpc.interceptor.classes";
  private static final String REDACTION = "spark.redaction.regex";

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

  public static void main(String[] args) throws Exception {
    startDeadlineNanos = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(Long.parseLong(args[1]));
    try {
      boolean isStock = StockSpark.isChosen(new SparkConf());
      start(isStock);
      if (!isStock) {
        new Warmer().start();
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
    boolean adaptsSpark = !isStock && Release.problem() == null;
    if (adaptsSpark) {
      Plugins.add(conf, Sessions.class);
    }
    // The cache would keep each version of a project until the executor exits.
    conf.setIfMissing("spark.files.useFetchCache", "false");
    // The last one runs first, so the others see no heartbeats.
    conf.set(
        INTERCEPTORS,
        (conf.contains(INTERCEPTORS) ? conf.get(INTERCEPTORS) + "," : "") + Calls.class.getName());
    context = createContext(conf);
    String[] project = conf.get("spark.hearth.connect.project", "").split("/\\./");
    spark = SparkSession.builder().sparkContext(context).config(conf).getOrCreate();
    // Rejects an invalid SQL property now; in a call, that leaves the client hanging.
    spark.sessionState();
    if (adaptsSpark) {
      CatalogWatch.install(spark);
      StreamArtifacts.install(spark);
    }
    if (project.length > 1) { // as on the laptop, relative paths start beside the notebook
      Path directory = new Path(new File(project[1]).getAbsolutePath());
      FileSystem.getLocal(context.hadoopConfiguration()).setWorkingDirectory(directory);
    }
    SparkConnectService.start(context);
    synchronized (ConnectServer.class) {
      lastBusyNanos = System.nanoTime();
    }
    Relay.sparkPort = SparkConnectService$.MODULE$.localPort();
  }

  /**
   * Creates the SparkContext while another thread initializes Spark SQL, which takes about as long.
   * Two threads that initialize Spark SQL's classes can deadlock, because those refer to each
   * other. So the thread has exited before this method returns, and does not run beside third-party
   * code.
   */
  private static SparkContext createContext(SparkConf conf) throws InterruptedException {
    Thread initializer = new SqlInitializer();
    if (!hasThirdPartyCode(conf)) {
      initializer.start();
    }
    SparkContext created = new SparkContext(conf);
    initializer.join();
    return created;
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
      if (stopIfIdle(idleMs)) {
        return;
      }
    }
  }

  static void pollQueries() {
    // A query has no call while its client reattaches.
    if (SparkConnectService.listActiveExecutions().isRight()) {
      markBusy();
    }
    for (Object query : spark.sharedState().activeStreamingQueries().values()) {
      markBusy();
      renewSession((StreamingQuery) query);
    }
  }

  /** Keeps a session from expiring, which would stop its streaming query. */
  private static void renewSession(StreamingQuery query) {
    String id = ((org.apache.spark.sql.classic.SparkSession) query.sparkSession()).sessionUUID();
    SparkConnectSessionManager sessions = SparkConnectService$.MODULE$.sessionManager();
    for (Object session :
        CollectionConverters.asJava((scala.collection.Seq) sessions.listActiveSessions())) {
      if (((SessionHolderInfo) session).serverSessionId().equals(id)) {
        // Counts as an access.
        sessions.getIsolatedSessionIfPresent(((SessionHolderInfo) session).key());
      }
    }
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
    return CollectionConverters.asJava(
            (scala.collection.Seq)
                SparkConnectService$.MODULE$.sessionManager().listActiveSessions())
        .size();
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

  static synchronized boolean mayYield(long afterMs) {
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
      scala.collection.IterableOnceOps list =
          CollectionConverters.asScala(Arrays.asList((Object[]) ids.split(",")));
      ((ExecutorAllocationClient) context.schedulerBackend())
          .killExecutors(list.toList(), false, false, false);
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

  /** Runs the slowest static initializers that every SparkSession needs. */
  static class SqlInitializer extends Thread {
    static final String[] CLASSES = {
      "org.apache.spark.sql.ml.InternalFunctionRegistration$", // starts Scala's reflection
      "org.apache.spark.sql.catalyst.analysis.FunctionRegistry$",
      "org.apache.spark.sql.internal.SQLConf$",
    };

    public void run() {
      for (String name : CLASSES) {
        try {
          Class.forName(name);
        } catch (ClassNotFoundException e) {
          // Another release or a custom build may lack it.
        }
      }
    }
  }

  /**
   * Prepares a server that was started ahead of its first call, and its executor, with WarmUp.java.
   */
  static class Warmer extends Thread {
    /** Longer than a master takes to send a call that it has held. */
    static final long POLL_MS = 1000L;

    /** The first round loads classes, and the others give the JIT compiler its counts. */
    static final int ROUNDS = 3;

    /** How long the warm executor is kept for a first job. Many users log in and run none. */
    static final long KEEP_MS = 300000L;

    public void run() {
      try {
        do {
          Thread.sleep(POLL_MS);
        } while (!ConnectServer.isUsed() && !hasHadExecutor(ConnectServer.context));
        if (!ConnectServer.isUsed()) {
          warmUp(ConnectServer.context);
        }
      } catch (Exception e) {
        System.err.println("Cannot warm up the Spark Connect server: " + e);
      }
    }

    /**
     * After a slow start, dynamic allocation may have released the first one. The list includes the
     * driver.
     */
    boolean hasHadExecutor(SparkContext context) {
      return CollectionConverters.asJava(
                  (scala.collection.Seq) context.statusStore().executorList(false))
              .size()
          > 1;
    }

    void warmUp(SparkContext context) throws Exception {
      Runnable queries = new WarmUp();
      for (int i = 0; i < ROUNDS; i++) {
        queries.run();
        if (ConnectServer.isUsed()) {
          return;
        }
      }
      // Dynamic allocation keeps an executor that has a cached block.
      JavaRDD block =
          new JavaSparkContext(context)
              .parallelize(Arrays.asList(new Object[] {""}), 1)
              .setName("warm-up")
              .cache();
      block.count();
      int jobs = context.dagScheduler().numTotalJobs();
      System.err.println("The Spark Connect server is warm");
      for (long ms = 0L;
          ms < KEEP_MS && context.dagScheduler().numTotalJobs() == jobs;
          ms += POLL_MS) {
        Thread.sleep(POLL_MS);
      }
      Thread.sleep(POLL_MS); // until that job has a task on the executor
      block.unpersist(false);
    }
  }

  /** Counts the calls to Spark's listener, and handles the heartbeats of package spark/connect. */
  public static class Calls implements ServerInterceptor, Context.CancellationListener {
    public ServerCall.Listener interceptCall(
        ServerCall call, Metadata headers, ServerCallHandler next) {
      // Spark checks the token too, but may do so only after this interceptor.
      if (!MessageDigest.isEqual(
          ("Bearer " + ConnectServer.token).getBytes(),
          header(headers, "authorization").getBytes())) {
        return end(call, Status.UNAUTHENTICATED.withDescription("connect through a Hearth master"));
      }
      if (!header(headers, "hearth-heartbeat").isEmpty()) {
        ConnectServer.pollQueries();
        handleNotice(headers);
        // For OK without a message, gRPC resets the stream.
        call.close(Status.ABORTED, ConnectServer.activity());
        return new ServerCall.Listener() {};
      }
      if (!header(headers, "hearth-warm-up").isEmpty()) {
        return next.startCall(call, headers);
      }
      if (!ConnectServer.beginCall()) { // the client retries, and that starts the next server
        return end(
            call, Status.UNAVAILABLE.withDescription("the idle Spark Connect server is stopping"));
      }
      Context.current().addListener(this, ForkJoinPool.commonPool());
      return new ProjectRequests(next.startCall(call, headers));
    }

    /** gRPC cancels a call's context when the call ends in any way. */
    public void cancelled(Context context) {
      ConnectServer.endCall();
    }

    static void handleNotice(Metadata headers) {
      String leave = URLDecoder.decode(header(headers, "hearth-leave"), StandardCharsets.UTF_8);
      if (!leave.isEmpty()) {
        ConnectServer.leave(leave);
      }
      String reason = URLDecoder.decode(header(headers, "hearth-yield"), StandardCharsets.UTF_8);
      if (!reason.isEmpty()) {
        long afterMs = Long.parseLong(header(headers, "hearth-yield-after-ms"));
        String executors = header(headers, "hearth-yield-executors");
        if (executors.isEmpty()) {
          ConnectServer.yieldServer(reason, afterMs);
        } else {
          ConnectServer.yieldExecutors(reason, afterMs, executors);
        }
      }
      String failJobs =
          URLDecoder.decode(header(headers, "hearth-fail-jobs"), StandardCharsets.UTF_8);
      if (!failJobs.isEmpty()) {
        for (int job : ConnectServer.context.statusTracker().getActiveJobIds()) {
          ConnectServer.context.cancelJob(job, "because " + failJobs);
        }
      }
    }

    static Metadata.Key key(String name) {
      return Metadata.Key.of(name, Metadata.ASCII_STRING_MARSHALLER);
    }

    static String header(Metadata headers, String name) {
      Object value = headers.get(key(name));
      return value == null ? "" : (String) value;
    }

    static ServerCall.Listener end(ServerCall call, Status status) {
      call.close(status, new Metadata());
      return new ServerCall.Listener() {};
    }
  }
}
