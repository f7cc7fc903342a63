package io.hearthd.spark.connect;

import java.net.URLDecoder;
import java.nio.charset.StandardCharsets;
import java.security.MessageDigest;
import java.util.concurrent.ForkJoinPool;
import org.sparkproject.connect.grpc.Context;
import org.sparkproject.connect.grpc.Metadata;
import org.sparkproject.connect.grpc.ServerCall;
import org.sparkproject.connect.grpc.ServerCallHandler;
import org.sparkproject.connect.grpc.ServerInterceptor;
import org.sparkproject.connect.grpc.Status;

/** Counts the calls to Spark's listener, and handles the heartbeats of package spark/connect. */
public final class Calls implements ServerInterceptor, Context.CancellationListener {
  @Override
  public <ReqT, RespT> ServerCall.Listener<ReqT> interceptCall(
      ServerCall<ReqT, RespT> call, Metadata headers, ServerCallHandler<ReqT, RespT> next) {
    // Spark checks the token too, but may do so only after this interceptor.
    if (!MessageDigest.isEqual(
        ("Bearer " + ConnectServer.token).getBytes(StandardCharsets.UTF_8),
        header(headers, "authorization").getBytes(StandardCharsets.UTF_8))) {
      return end(call, Status.UNAUTHENTICATED.withDescription("connect through a Hearth master"));
    }
    if (!header(headers, "hearth-heartbeat").isEmpty()) {
      ConnectServer.pollQueries();
      handleNotice(headers);
      // For OK without a message, gRPC resets the stream.
      call.close(Status.ABORTED, ConnectServer.activity());
      return new ServerCall.Listener<ReqT>() {};
    }
    if (!header(headers, "hearth-warm-up").isEmpty()) {
      return next.startCall(call, headers);
    }
    String thrift = header(headers, "hearth-thrift");
    if (!thrift.isEmpty()) {
      return new ThriftCalls<>(call, thrift, header(headers, "hearth-user-agent"));
    }
    if (!ConnectServer.beginCall()) { // the client retries, and that starts the next server
      return end(
          call, Status.UNAVAILABLE.withDescription("the idle Spark Connect server is stopping"));
    }
    Context.current().addListener(this, ForkJoinPool.commonPool());
    SessionCaches.sweep();
    return new ProjectRequests<>(next.startCall(call, headers));
  }

  /** gRPC cancels a call's context when the call ends in any way. */
  @Override
  public void cancelled(Context context) {
    ConnectServer.endCall();
  }

  private static void handleNotice(Metadata headers) {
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

  static Metadata.Key<String> key(String name) {
    return Metadata.Key.of(name, Metadata.ASCII_STRING_MARSHALLER);
  }

  private static String header(Metadata headers, String name) {
    String value = headers.get(key(name));
    return value == null ? "" : value;
  }

  private static <ReqT> ServerCall.Listener<ReqT> end(ServerCall<ReqT, ?> call, Status status) {
    call.close(status, new Metadata());
    return new ServerCall.Listener<ReqT>() {};
  }
}
