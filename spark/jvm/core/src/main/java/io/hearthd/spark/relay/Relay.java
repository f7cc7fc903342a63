package io.hearthd.spark.relay;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.netty.bootstrap.Bootstrap;
import io.netty.bootstrap.ServerBootstrap;
import io.netty.buffer.ByteBufUtil;
import io.netty.buffer.Unpooled;
import io.netty.channel.Channel;
import io.netty.channel.ChannelFuture;
import io.netty.channel.ChannelHandlerContext;
import io.netty.channel.ChannelInboundHandlerAdapter;
import io.netty.channel.ChannelInitializer;
import io.netty.channel.nio.NioEventLoopGroup;
import io.netty.channel.socket.nio.NioServerSocketChannel;
import io.netty.channel.socket.nio.NioSocketChannel;
import io.netty.handler.ssl.ApplicationProtocolConfig;
import io.netty.handler.ssl.SslContext;
import io.netty.handler.ssl.SslContextBuilder;
import io.netty.handler.timeout.ReadTimeoutHandler;
import java.io.File;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.nio.file.Files;
import java.security.MessageDigest;

/** The port for the masters. Spark's own listener is on loopback, and has no TLS. */
public final class Relay extends ChannelInitializer<Channel> {
  /** Ends the calls of a master that has lost power. The others send heartbeats. */
  static final int SILENCE_SECONDS = 45;

  /** Sent in place of HTTP/2 until Spark has started, like stillStarting in spark/connect. */
  static final byte STILL_STARTING = (byte) 'S';

  /** The port of Spark's listener, or 0 until Spark has started. */
  public static volatile int sparkPort;

  private SslContext tls;

  /** Derives the masters' token from this attempt's secret, like guard.ServerToken in Go. */
  public static String deriveToken() throws Exception {
    String secret =
        new String(
                Files.readAllBytes(new File(System.getenv("HEARTH_SECRET_FILE")).toPath()), UTF_8)
            .trim();
    byte[] digest =
        MessageDigest.getInstance("SHA-256").digest(("spark-connect:" + secret).getBytes(UTF_8));
    return ByteBufUtil.hexDump(digest);
  }

  /** Opens the port and returns its number. */
  public int listen(String address) throws Exception {
    String dir = System.getenv("HEARTH_TLS_DIR");
    if (dir != null) {
      ApplicationProtocolConfig http2 =
          new ApplicationProtocolConfig(
              ApplicationProtocolConfig.Protocol.ALPN,
              ApplicationProtocolConfig.SelectorFailureBehavior.NO_ADVERTISE,
              ApplicationProtocolConfig.SelectedListenerFailureBehavior.ACCEPT,
              "h2");
      tls =
          SslContextBuilder.forServer(new File(dir, "cert.pem"), new File(dir, "key.pem"))
              .applicationProtocolConfig(http2)
              .build();
    }
    ServerBootstrap server = new ServerBootstrap();
    server.group(new NioEventLoopGroup(1));
    server.channel(NioServerSocketChannel.class);
    server.childHandler(this);
    ChannelFuture bound = server.bind(address, 0);
    bound.get();
    return ((InetSocketAddress) bound.channel().localAddress()).getPort();
  }

  @Override
  protected void initChannel(Channel master) {
    master.pipeline().addLast("timeout", new ReadTimeoutHandler(SILENCE_SECONDS));
    if (tls != null) {
      master.pipeline().addLast("tls", tls.newHandler(master.alloc()));
    }
    if (sparkPort == 0) {
      master
          .pipeline()
          .addLast(
              "refuse",
              new Quiet() {
                @Override
                public void channelActive(ChannelHandlerContext ctx) {
                  // The master disconnects.
                  ctx.writeAndFlush(Unpooled.wrappedBuffer(new byte[] {STILL_STARTING}));
                }
              });
      return;
    }
    master.config().setAutoRead(false); // until the other connection is active
    Bootstrap client = new Bootstrap();
    client.group(master.eventLoop());
    client.channel(NioSocketChannel.class);
    client.handler(new Pipe(master));
    master
        .pipeline()
        .addLast(
            "pipe",
            new Pipe(client.connect(InetAddress.getLoopbackAddress(), sparkPort).channel()));
  }

  /** Closes a connection after an error. Logging it would let anyone fill the log. */
  private static class Quiet extends ChannelInboundHandlerAdapter {
    @Override
    public void exceptionCaught(ChannelHandlerContext ctx, Throwable cause) {
      ctx.close();
    }
  }

  /**
   * Copies the bytes of its connection to a peer, and pauses the peer while its own connection is
   * full.
   */
  private static class Pipe extends Quiet {
    final Channel peer;

    Pipe(Channel peer) {
      this.peer = peer;
    }

    @Override
    public void channelActive(ChannelHandlerContext ctx) {
      peer.config().setAutoRead(true);
    }

    @Override
    public void channelRead(ChannelHandlerContext ctx, Object bytes) {
      peer.writeAndFlush(bytes);
    }

    @Override
    public void channelWritabilityChanged(ChannelHandlerContext ctx) {
      peer.config().setAutoRead(ctx.channel().isWritable());
    }

    @Override
    public void channelUnregistered(ChannelHandlerContext ctx) {
      peer.close();
    }
  }
}
