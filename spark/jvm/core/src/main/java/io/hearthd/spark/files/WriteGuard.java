package io.hearthd.spark.files;

import io.hearthd.spark.Directories;
import io.hearthd.spark.files.JobDirectory.Use;
import java.io.IOException;
import java.io.UncheckedIOException;

/** Applies all checks to a write, whether SqlRules or DriverFileSystem has found it. */
final class WriteGuard {
  private WriteGuard() {}

  /** Throws if the write is refused, and otherwise records it. It may wait for an executor. */
  static void admit(Write write) {
    JobDirectory directory = JobDirectory.CURRENT;
    LostConfiguration.checkPath(write.typed);
    IncompleteInputError.raise(WritePolicy.refusal(write, directory));
    if (WritePolicy.needsSharedDisk(write, directory)) {
      boolean isWritable = directory.use() == Use.OUTPUT || directory.use() == Use.SCRATCH;
      SharedDisks.require(write.path, isWritable && !Directories.hasChdir());
    }
    try {
      directory.noteWrite(write);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }
}
