package io.hearthd.spark.connect;

import java.net.InetSocketAddress;
import java.util.Iterator;
import java.util.UUID;
import java.util.concurrent.TimeUnit;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.connect.proto.AnalyzePlanRequest;
import org.apache.spark.connect.proto.ConfigRequest;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.connect.proto.ReleaseSessionRequest;
import org.apache.spark.connect.proto.SparkConnectServiceGrpc;
import org.apache.spark.connect.proto.SparkConnectServiceGrpc.SparkConnectServiceBlockingStub;
import org.apache.spark.sql.connect.service.SparkConnectService$;
import org.sparkproject.connect.grpc.Channel;
import org.sparkproject.connect.grpc.ClientInterceptors;
import org.sparkproject.connect.grpc.ManagedChannel;
import org.sparkproject.connect.grpc.Metadata;
import org.sparkproject.connect.grpc.netty.NettyChannelBuilder;
import org.sparkproject.connect.grpc.stub.MetadataUtils;
import org.sparkproject.connect.protobuf.Message;
import org.sparkproject.connect.protobuf.TextFormat;

/**
 * Makes a notebook's typical calls to the Spark Connect server in this JVM, in a session that it
 * then releases.
 */
public final class WarmUp implements Runnable {
  /** Each stage has one task, so that dynamic allocation requests no further executor. */
  private static final String[] RELATIONS = {
    "limit { limit: 1 input { project { input { range { end: 1000 step: 1 num_partitions: 1 } }"
        + " expressions { expression_string { expression: 'sum(id)' } } } } }",
    "show_string { num_rows: 20 truncate: 20 input { sql { query: 'SELECT name, count(*), avg(id)"
        + " FROM (SELECT /*+ REPARTITION(1, id) */ id FROM range(0, 1000, 1, 1)) JOIN VALUES (0,"
        + " \"a\"), (1, \"b\") t(k, name) ON id % 2 = k WHERE id > 1 GROUP BY name ORDER BY name' }"
        + " } }",
  };

  private String session;
  private Channel channel;

  @Override
  public void run() {
    SparkConf conf = SparkContext.getOrCreate().getConf();
    String host = conf.get("spark.connect.grpc.binding.address");
    ManagedChannel connection =
        NettyChannelBuilder.forAddress(
                new InetSocketAddress(host, SparkConnectService$.MODULE$.localPort()))
            .usePlaintext()
            .build();
    Metadata headers = new Metadata();
    headers.put(
        Calls.key("authorization"), "Bearer " + conf.get("spark.connect.authenticate.token"));
    headers.put(Calls.key("hearth-warm-up"), "true");
    channel =
        ClientInterceptors.intercept(
            connection, MetadataUtils.newAttachHeadersInterceptor(headers));
    session = "session_id: '" + UUID.randomUUID() + "' user_context { user_id: 'hearth-warm-up' } ";
    try {
      query();
    } finally {
      stub().releaseSession(fill(ReleaseSessionRequest.newBuilder(), "").build());
      connection.shutdownNow();
    }
  }

  private void query() {
    String settings =
        "operation { set { pairs { key: 'spark.sql.shuffle.partitions' value: '1' } } }";
    stub().config(fill(ConfigRequest.newBuilder(), settings).build());
    for (String relation : RELATIONS) {
      String plan = "plan { root { " + relation + " } }";
      stub().analyzePlan(fill(AnalyzePlanRequest.newBuilder(), "schema { " + plan + " }").build());
      String execution = plan + " request_options { reattach_options { reattachable: true } }";
      Iterator<?> responses =
          stub().executePlan(fill(ExecutePlanRequest.newBuilder(), execution).build());
      while (responses.hasNext()) {
        responses.next();
      }
    }
  }

  /**
   * Without a deadline, a query that has lost its executor would keep the server from stopping as
   * idle.
   */
  private SparkConnectServiceBlockingStub stub() {
    return SparkConnectServiceGrpc.newBlockingStub(channel).withDeadlineAfter(3L, TimeUnit.MINUTES);
  }

  /** Sets the session of a request, and the fields that are given in Protobuf's text format. */
  private <B extends Message.Builder> B fill(B builder, String text) {
    try {
      TextFormat.merge(session + text, builder);
    } catch (TextFormat.ParseException e) {
      throw new IllegalArgumentException(e);
    }
    return builder;
  }
}
