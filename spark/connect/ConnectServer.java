import java.io.File;
import java.net.InetSocketAddress;
import java.nio.file.Files;
import java.security.MessageDigest;
import java.util.HexFormat;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.TimeUnit;

import org.apache.spark.SparkConf;
import org.apache.spark.sql.SparkSession;
import org.apache.spark.sql.connect.service.PreSharedKeyAuthenticationInterceptor;
import org.apache.spark.sql.connect.service.SessionHolderInfo;
import org.apache.spark.sql.connect.service.SparkConnectInterceptorRegistry;
import org.apache.spark.sql.connect.service.SparkConnectService;
import org.apache.spark.sql.connect.service.SparkConnectService$;
import org.apache.spark.sql.connect.service.SparkConnectSessionManager;
import org.apache.spark.sql.streaming.StreamingQuery;
import org.sparkproject.connect.grpc.Context;
import org.sparkproject.connect.grpc.HandlerRegistry;
import org.sparkproject.connect.grpc.Metadata;
import org.sparkproject.connect.grpc.ServerCall;
import org.sparkproject.connect.grpc.ServerCallHandler;
import org.sparkproject.connect.grpc.ServerInterceptor;
import org.sparkproject.connect.grpc.ServerInterceptors;
import org.sparkproject.connect.grpc.ServerMethodDefinition;
import org.sparkproject.connect.grpc.ServerServiceDefinition;
import org.sparkproject.connect.grpc.Status;
import org.sparkproject.connect.grpc.netty.NettyServerBuilder;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Serves Spark's own Connect service to the masters, and exits with 0 once it is idle. The arguments are the
 * idle timeout and the start timeout, in ms.
 *
 * Spark's listener has no TLS, and gets its port only after the application has registered. This class
 * therefore opens a second one. Spark's stays on loopback, where foreachBatch functions need it.
 *
 * Janino, which ships with Spark, compiles this file at startup. It has no generics or lambdas.
 */
public class ConnectServer extends HandlerRegistry implements ServerInterceptor, Context.CancellationListener {
    /** The ServerServiceDefinition, once Spark has started. */
    private final CompletableFuture service = new CompletableFuture();
    private final long startDeadlineNanos;

    // Guarded by this.
    private int calls;
    private long lastBusyNanos;
    private boolean stopping;

    ConnectServer(long startMs) {
        startDeadlineNanos = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(startMs);
    }

    public static void main(String[] args) throws Exception {
        ConnectServer server = new ConnectServer(Long.parseLong(args[1]));
        SparkConf conf = new SparkConf();
        conf.setExecutorEnv("HEARTH_SPARK_CONNECT_PORT", String.valueOf(server.listen(conf)));
        conf.set("spark.connect.grpc.binding.address", "localhost");
        conf.set("spark.connect.grpc.binding.port", "0");
        conf.set("spark.connect.authenticate.token", UUID.randomUUID().toString());
        try {
            server.serve(SparkSession.builder().config(conf).getOrCreate(), Long.parseLong(args[0]));
        } catch (Throwable e) {
            // The listener's threads would keep the JVM alive. The worker reports this line as the reason.
            System.err.print("Exception in thread \"main\" ");
            e.printStackTrace();
            System.exit(1);
        }
        System.exit(0);
    }

    /** Opens the port for the masters and returns its number. */
    private int listen(SparkConf conf) throws Exception {
        NettyServerBuilder builder = NettyServerBuilder.forAddress(new InetSocketAddress(conf.get("spark.driver.bindAddress"), 0));
        String tls = System.getenv("HEARTH_TLS_DIR");
        if (tls != null) {
            builder.useTransportSecurity(new File(tls, "cert.pem"), new File(tls, "key.pem"));
        }
        builder.maxInboundMessageSize((int) conf.getSizeAsBytes("spark.connect.grpc.maxInboundMessageSize", "128m"));
        builder.keepAliveTime(30L, TimeUnit.SECONDS); // ends the calls of a master that lost power
        builder.permitKeepAliveTime(1L, TimeUnit.SECONDS);
        builder.permitKeepAliveWithoutCalls(true);
        builder.fallbackHandlerRegistry(this);
        builder.intercept(this);
        builder.intercept(new PreSharedKeyAuthenticationInterceptor(token())); // the last one runs first
        return builder.build().start().getPort();
    }

    /** Derives the masters' token from this attempt's secret, like serverToken in transport.go. */
    private static String token() throws Exception {
        String secret = Files.readString(new File(System.getenv("HEARTH_SECRET_FILE")).toPath()).trim();
        return HexFormat.of().formatHex(MessageDigest.getInstance("SHA-256").digest(("spark-connect:" + secret).getBytes("UTF-8")));
    }

    /** Returns once the server has been idle for idleMs. */
    private void serve(SparkSession spark, long idleMs) throws Exception {
        spark.sessionState(); // rejects an invalid SQL property now; in a call, that leaves the client hanging
        SparkConnectService.start(spark.sparkContext());
        startIdleTimer();
        service.complete(ServerInterceptors.intercept(new SparkConnectService(false).bindService(),
            CollectionConverters.asJava((scala.collection.Seq) SparkConnectInterceptorRegistry.createConfiguredInterceptors())));
        while (!stopIfIdle(idleMs)) {
            Thread.sleep(500L);
            if (spark.sparkContext().isStopped()) {
                throw new IllegalStateException("the SparkContext has stopped");
            }
            if (SparkConnectService.listActiveExecutions().isRight()) { // a query has no call while its client reattaches
                markBusy();
            }
            for (Object query : spark.sharedState().activeStreamingQueries().values()) {
                markBusy();
                renewSession((StreamingQuery) query);
            }
        }
        System.err.println("Stopping the Spark Connect server, which has been idle for " + idleMs / 1000L + " s");
    }

    /** Keeps a session from expiring, which would stop its streaming query. */
    private static void renewSession(StreamingQuery query) {
        String id = ((org.apache.spark.sql.classic.SparkSession) query.sparkSession()).sessionUUID();
        SparkConnectSessionManager sessions = SparkConnectService$.MODULE$.sessionManager();
        for (Object session : CollectionConverters.asJava((scala.collection.Seq) sessions.listActiveSessions())) {
            if (((SessionHolderInfo) session).serverSessionId().equals(id)) {
                sessions.getIsolatedSessionIfPresent(((SessionHolderInfo) session).key()); // counts as an access
            }
        }
    }

    /** Until the start deadline, a master may hold the first call for want of an executor. */
    private synchronized void startIdleTimer() {
        lastBusyNanos = Math.max(System.nanoTime(), startDeadlineNanos);
    }

    private synchronized void markBusy() {
        lastBusyNanos = System.nanoTime();
    }

    private synchronized boolean stopIfIdle(long idleMs) {
        stopping = calls == 0 && TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - lastBusyNanos) >= idleMs;
        return stopping;
    }

    /** Holds a call until Spark has started. */
    public ServerMethodDefinition lookupMethod(String name, String authority) {
        try {
            return ((ServerServiceDefinition) service.get(startDeadlineNanos - System.nanoTime(), TimeUnit.NANOSECONDS)).getMethod(name);
        } catch (Exception e) {
            throw Status.FAILED_PRECONDITION.withDescription("hearth: your Spark Connect server is still starting Spark"
                + " (see `hearth logs " + System.getenv("HEARTH_DRIVER_ID") + "`)").asRuntimeException();
        }
    }

    /** Counts a call. While the server stops, the client retries, and that starts the next server. */
    public ServerCall.Listener interceptCall(ServerCall call, Metadata headers, ServerCallHandler next) {
        synchronized (this) {
            if (stopping) {
                call.close(Status.UNAVAILABLE.withDescription("the idle Spark Connect server is stopping"), new Metadata());
                return new ServerCall.Listener() {};
            }
            calls++;
        }
        Context.current().addListener(this, ForkJoinPool.commonPool());
        return next.startCall(call, headers);
    }

    /** gRPC cancels a call's context when the call ends in any way. */
    public synchronized void cancelled(Context context) {
        calls--;
        markBusy();
    }
}
