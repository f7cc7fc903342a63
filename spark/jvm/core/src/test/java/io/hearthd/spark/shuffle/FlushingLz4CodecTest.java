package io.hearthd.spark.shuffle;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.DataInputStream;
import java.io.IOException;
import java.io.OutputStream;
import java.util.Random;
import org.apache.spark.SparkConf;
import org.apache.spark.io.LZ4CompressionCodec;
import org.junit.jupiter.api.Test;

class FlushingLz4CodecTest {
  private final SparkConf conf = new SparkConf(false);

  @Test
  void flushReportsAFullDisk() throws IOException {
    OutputStream full =
        new OutputStream() {
          @Override
          public void write(int b) throws IOException {
            throw new IOException("No space left on device");
          }
        };
    OutputStream out = new FlushingLz4Codec(conf).compressedOutputStream(full);
    out.write(new byte[10]);
    assertThrows(IOException.class, out::flush);
  }

  @Test
  void sparksCodecReadsEverythingThatWasFlushedEvenIfTheCloseIsLost() throws IOException {
    byte[] rows = new byte[100_000];
    new Random(1).nextBytes(rows);
    ByteArrayOutputStream file = new ByteArrayOutputStream();
    OutputStream out = new FlushingLz4Codec(conf).compressedOutputStream(file);
    out.write(rows);
    out.flush();

    byte[] read = new byte[rows.length];
    ByteArrayInputStream stored = new ByteArrayInputStream(file.toByteArray());
    LZ4CompressionCodec stock = new LZ4CompressionCodec(conf);
    try (DataInputStream in = new DataInputStream(stock.compressedInputStream(stored))) {
      in.readFully(read);
    }
    assertArrayEquals(rows, read);
  }
}
