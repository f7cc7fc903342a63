import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Collections;
import org.apache.spark.network.TransportContext;
import org.apache.spark.network.buffer.ManagedBuffer;
import org.apache.spark.network.buffer.NioManagedBuffer;
import org.apache.spark.network.client.RpcResponseCallback;
import org.apache.spark.network.client.TransportClient;
import org.apache.spark.network.crypto.AuthServerBootstrap;
import org.apache.spark.network.server.RpcHandler;
import org.apache.spark.network.server.StreamManager;
import org.apache.spark.network.util.MapConfigProvider;
import org.apache.spark.network.util.TransportConf;

/**
 * Starts Spark's servers without the rest of Spark. Each has every file and block. So have the
 * connections that it opens to the ports in its arguments.
 */
public class Servers extends RpcHandler {
  public static void main(String[] args) throws Exception {
    int open = listen("rpc", false);
    int files = listen("rpc", true);
    int blocks = listen("shuffle", true);
    System.out.println("ports " + open + " " + files + " " + blocks);
    dial(args[0], "rpc", false);
    dial(args[1], "streaming-shuffle-reader-0-0", true);
    dial(args[2], "rpc", true);
    System.out.println("connected");
    Thread.sleep(Long.MAX_VALUE);
  }

  /** Opens a connection that is still to be authenticated, if it needs to be. */
  static void dial(String port, String module, boolean authenticate) throws Exception {
    MapConfigProvider properties =
        new MapConfigProvider(Collections.singletonMap("spark.authenticate", "" + authenticate));
    new TransportContext(new TransportConf(module, properties), new Servers())
        .createClientFactory()
        .createClient("127.0.0.1", Integer.parseInt(port));
  }

  static int listen(String module, boolean authenticate) {
    // On the shuffle server, requests for blocks then bypass the handler of other requests.
    String separateHandler = "spark.shuffle.server.chunkFetchHandlerThreadsPercent";
    String percent = module.equals("shuffle") ? "100" : "0";
    MapConfigProvider properties =
        new MapConfigProvider(Collections.singletonMap(separateHandler, percent));
    TransportConf conf = new TransportConf(module, properties);
    ArrayList bootstraps = new ArrayList();
    if (authenticate) {
      bootstraps.add(new AuthServerBootstrap(conf, null));
    }
    return new TransportContext(conf, new Servers())
        .createServer("127.0.0.1", 0, bootstraps)
        .getPort();
  }

  public void receive(TransportClient client, ByteBuffer message, RpcResponseCallback callback) {}

  public StreamManager getStreamManager() {
    return new StreamManager() {
      public ManagedBuffer getChunk(long stream, int index) {
        return openStream("");
      }

      public ManagedBuffer openStream(String name) {
        return new NioManagedBuffer(ByteBuffer.allocate(1));
      }
    };
  }
}
