package io.hearthd.spark.shuffle;

import io.netty.channel.DefaultFileRegion;
import java.io.File;
import java.io.IOException;

/** Sends a block with sendfile, and holds no file descriptor while it waits for its turn. */
final class Region extends DefaultFileRegion {
  final GrantedFile source;

  Region(Block block) {
    super(new File("/dev/null"), block.offset, block.length);
    source = block.file;
  }

  @Override
  public void open() throws IOException {
    try {
      if (!isOpen() && refCnt() > 0) {
        ShuffleService.field(DefaultFileRegion.class, "file").set(this, source.open());
      }
    } catch (ReflectiveOperationException e) {
      throw new IOException("unsupported release of Netty", e);
    }
  }
}
