package io.hearthd.spark.shuffle;

import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.OutputStream;
import net.jpountz.lz4.LZ4BlockOutputStream;
import net.jpountz.lz4.LZ4Factory;
import net.jpountz.xxhash.XXHashFactory;
import org.apache.spark.SparkConf;
import org.apache.spark.io.LZ4CompressionCodec;

/**
 * Spark's default codec, with streams whose flush writes all their data. The format is the same.
 *
 * <p>Spark's own streams write their last block only when they are closed. Kryo ignores an error in
 * that close, and DiskBlockObjectWriter only logs it. So a map task that meets a full disk at that
 * moment succeeds without its last rows. Spark flushes before it closes, and reports errors there.
 */
public final class FlushingLz4Codec extends LZ4CompressionCodec {
  /** The seed of the checksums that the inherited reader expects. */
  private static final int SEED = 0x9747b28c;

  // Finding these is slow if the native library does not load, and Spark creates many codecs.
  private static final LZ4Factory LZ4 = LZ4Factory.fastestInstance();
  private static final XXHashFactory XXHASH = XXHashFactory.fastestInstance();

  private final int blockSize;

  /** Spark calls this constructor for the class that spark.io.compression.codec names. */
  public FlushingLz4Codec(SparkConf conf) {
    super(conf);
    blockSize = (int) conf.getSizeAsBytes("spark.io.compression.lz4.blockSize", "32k");
  }

  /** Throws if this release of Spark cannot read what the codec writes. */
  public static void checkRoundTrip() throws IOException {
    FlushingLz4Codec codec = new FlushingLz4Codec(new SparkConf(false));
    ByteArrayOutputStream file = new ByteArrayOutputStream();
    try (OutputStream out = codec.compressedOutputStream(file)) {
      out.write(1);
    }
    if (codec.compressedInputStream(new ByteArrayInputStream(file.toByteArray())).read() != 1) {
      throw new IOException("its LZ4 format has changed");
    }
  }

  @Override
  public OutputStream compressedOutputStream(OutputStream out) {
    boolean syncFlush = true;
    return new LZ4BlockOutputStream(
        out,
        blockSize,
        LZ4.fastCompressor(),
        XXHASH.newStreamingHash32(SEED).asChecksum(),
        syncFlush);
  }
}
