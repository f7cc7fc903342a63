package io.hearthd.spark.shuffle;

import java.security.SecureRandom;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.spark.network.client.RpcResponseCallback;
import org.apache.spark.network.client.TransportClient;
import org.apache.spark.network.server.OneForOneStreamManager;
import org.apache.spark.network.shuffle.ExternalBlockHandler;
import org.apache.spark.network.shuffle.protocol.AbstractFetchShuffleBlocks;
import org.apache.spark.network.shuffle.protocol.BlockTransferMessage;
import org.apache.spark.network.shuffle.protocol.OpenBlocks;

/**
 * Makes stream IDs random. Spark counts them up, and not every release checks who reads a stream.
 */
final class Handler extends ExternalBlockHandler {
  final SecureRandom random = new SecureRandom();
  final AtomicLong nextStream;

  Handler(Resolver resolver) throws Exception {
    super(new OneForOneStreamManager(), resolver);
    nextStream =
        (AtomicLong)
            ShuffleService.get(OneForOneStreamManager.class, "nextStreamId", getStreamManager());
  }

  @Override
  protected void handleMessage(
      BlockTransferMessage message, TransportClient client, RpcResponseCallback callback) {
    if (message instanceof OpenBlocks || message instanceof AbstractFetchShuffleBlocks) {
      openStream(message, client, callback);
    } else {
      super.handleMessage(message, client, callback);
    }
  }

  synchronized void openStream(
      BlockTransferMessage message, TransportClient client, RpcResponseCallback callback) {
    nextStream.set(random.nextLong() >>> 1);
    super.handleMessage(message, client, callback);
  }
}
