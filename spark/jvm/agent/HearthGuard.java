import io.netty.channel.Channel;
import io.netty.channel.ChannelHandlerContext;
import io.netty.channel.ChannelInboundHandlerAdapter;
import io.netty.channel.ChannelPipeline;
import org.apache.spark.network.protocol.Message;
import org.apache.spark.network.protocol.RpcRequest;
import org.apache.spark.network.server.AbstractAuthRpcHandler;
import org.apache.spark.network.server.RpcHandler;
import org.apache.spark.network.server.TransportChannelHandler;

/**
 * Closes a connection to one of Spark's servers that sends anything but the handshake before it has
 * authenticated. Several releases check only RPCs, and serve files and blocks to anyone.
 */
public class HearthGuard extends ChannelInboundHandlerAdapter {
  private final AbstractAuthRpcHandler auth;

  private HearthGuard(AbstractAuthRpcHandler auth) {
    this.auth = auth;
  }

  /**
   * Spark calls this for each new connection, before it reads from it: see HearthGuardInstaller.
   */
  public static void attach(Channel channel, RpcHandler handler) {
    if (!(handler instanceof AbstractAuthRpcHandler)) {
      return; // an outbound connection, or a server without spark.authenticate
    }
    try {
      ChannelPipeline pipeline = channel.pipeline();
      String firstOfSpark = pipeline.context(TransportChannelHandler.class).name();
      pipeline.addBefore(
          firstOfSpark, "HearthGuard", new HearthGuard((AbstractAuthRpcHandler) handler));
    } catch (RuntimeException e) {
      channel.close(); // Spark would only log the exception
      throw e;
    }
  }

  public void channelRead(ChannelHandlerContext ctx, Object message) {
    // Until authentication, Spark passes each RpcRequest to the handshake.
    if (auth.isAuthenticated() || message instanceof RpcRequest) {
      ctx.fireChannelRead(message);
      return;
    }
    ctx.close(); // without a log line, with which anyone could fill the log
    if (message instanceof Message && ((Message) message).body() != null) {
      ((Message) message).body().release();
    }
  }
}
