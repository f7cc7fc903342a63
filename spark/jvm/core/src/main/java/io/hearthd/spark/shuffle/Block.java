package io.hearthd.spark.shuffle;

import io.netty.handler.stream.ChunkedStream;
import java.io.IOException;
import java.io.InputStream;
import java.nio.ByteBuffer;
import java.nio.channels.Channels;
import org.apache.spark.network.buffer.ManagedBuffer;
import org.apache.spark.network.util.LimitedInputStream;

/** A range of a GrantedFile. Spark's own buffer would open the file again by name. */
final class Block extends ManagedBuffer {
  final GrantedFile file;
  final long offset;
  final long length;

  Block(GrantedFile file, long offset, long length) {
    this.file = file;
    this.offset = offset;
    this.length = length;
    if (offset < 0 || length < 0) {
      throw new IllegalStateException("corrupt shuffle index");
    }
  }

  @Override
  public long size() {
    return length;
  }

  @Override
  public ManagedBuffer retain() {
    return this;
  }

  @Override
  public ManagedBuffer release() {
    return this;
  }

  @Override
  public ByteBuffer nioByteBuffer() {
    throw new UnsupportedOperationException("a server only sends blocks");
  }

  @Override
  public Object convertToNetty() {
    return new Region(this);
  }

  /** Spark 3 does not declare it. */
  public Object convertToNettyForSsl() throws IOException {
    return new ChunkedStream(createInputStream(), 64 << 10);
  }

  @Override
  public InputStream createInputStream() throws IOException {
    return new LimitedInputStream(Channels.newInputStream(file.open().position(offset)), length);
  }
}
