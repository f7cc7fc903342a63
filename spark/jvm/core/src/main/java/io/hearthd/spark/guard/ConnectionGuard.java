package io.hearthd.spark.guard;

import io.netty.buffer.ByteBuf;
import io.netty.channel.Channel;
import io.netty.channel.ChannelHandlerContext;
import io.netty.channel.ChannelInboundHandlerAdapter;
import java.lang.reflect.Field;
import org.apache.spark.network.TransportContext;
import org.apache.spark.network.client.TransportClient;
import org.apache.spark.network.protocol.Message;
import org.apache.spark.network.protocol.RequestMessage;
import org.apache.spark.network.protocol.RpcRequest;
import org.apache.spark.network.server.AbstractAuthRpcHandler;
import org.apache.spark.network.server.RpcHandler;
import org.apache.spark.network.server.TransportChannelHandler;
import org.apache.spark.network.util.TransportConf;

/**
 * Closes a connection whose peer sends anything but the handshake before it has authenticated.
 *
 * <p>On inbound connections, several releases check only RPCs, and serve files and blocks to
 * anyone. On outbound connections, Spark serves every request, so whoever listens on a stopped
 * master's port could send one.
 */
public final class ConnectionGuard extends ChannelInboundHandlerAdapter {
  /** Spark's side of the handshake on an inbound connection, or null on an outbound one. */
  private final AbstractAuthRpcHandler server;

  private final TransportClient client;

  private ConnectionGuard(AbstractAuthRpcHandler server, TransportClient client) {
    this.server = server;
    this.client = client;
  }

  /** Spark calls this for each new connection, before it reads from it: see GuardInstaller. */
  public static void attach(Channel channel, RpcHandler handler) {
    try {
      ChannelHandlerContext sparks = channel.pipeline().context(TransportChannelHandler.class);
      TransportChannelHandler transport = (TransportChannelHandler) sparks.handler();
      boolean outbound = channel.parent() == null;
      ConnectionGuard guard;
      if (handler instanceof AbstractAuthRpcHandler) {
        guard = new ConnectionGuard((AbstractAuthRpcHandler) handler, null);
      } else if (outbound && authenticates(transport)) {
        guard = new ConnectionGuard(null, transport.getClient());
      } else {
        return;
      }
      channel.pipeline().addBefore(sparks.name(), "HearthGuard", guard);
      channel.pipeline().addFirst("HearthGuardLimit", new ByteLimit(guard));
    } catch (Exception e) {
      channel.close(); // Spark would only log the exception
      throw new IllegalStateException("cannot guard a connection", e);
    }
  }

  private static boolean authenticates(TransportChannelHandler transport)
      throws ReflectiveOperationException {
    Field field = TransportChannelHandler.class.getDeclaredField("transportContext");
    field.setAccessible(true);
    TransportConf conf = ((TransportContext) field.get(transport)).getConf();
    if (StreamingShuffle.uses(conf)) {
      return false; // Spark 4.3 makes no handshake there
    }
    return isTrue(conf.get("spark.authenticate", "false"));
  }

  static boolean isTrue(String setting) {
    return Boolean.parseBoolean(setting.trim());
  }

  private boolean isAuthenticated() {
    if (server != null) {
      return server.isAuthenticated();
    }
    return client.getClientId() != null; // set once the peer has shown that it has the secret
  }

  private boolean isHandshake(Object message) {
    if (server != null) {
      // Until authentication, Spark passes each RPC to the handshake.
      return message instanceof RpcRequest;
    }
    return !(message instanceof RequestMessage);
  }

  @Override
  public void channelRead(ChannelHandlerContext ctx, Object message) {
    if (isAuthenticated() || isHandshake(message)) {
      ctx.fireChannelRead(message);
      return;
    }
    ctx.close();
    if (message instanceof Message && ((Message) message).body() != null) {
      ((Message) message).body().release();
    }
  }

  /** Spark buffers a frame of up to 2 GiB before ConnectionGuard sees it. */
  private static final class ByteLimit extends ChannelInboundHandlerAdapter {
    /** Far more than Spark's handshake and that of TLS need. */
    private static final long MAX_UNAUTHENTICATED_BYTES = 256L << 10;

    private final ConnectionGuard guard;
    private long received;

    ByteLimit(ConnectionGuard guard) {
      this.guard = guard;
    }

    @Override
    public void channelRead(ChannelHandlerContext ctx, Object bytes) {
      if (!guard.isAuthenticated()) {
        received += ((ByteBuf) bytes).readableBytes();
      }
      if (received > MAX_UNAUTHENTICATED_BYTES) {
        ctx.close();
        ((ByteBuf) bytes).release();
        return;
      }
      ctx.fireChannelRead(bytes);
    }
  }
}
