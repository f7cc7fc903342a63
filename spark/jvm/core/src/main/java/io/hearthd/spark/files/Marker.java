package io.hearthd.spark.files;

import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.util.UUID;

/**
 * An empty, hidden file that shows whether two processes share a directory: one process creates it,
 * and the other looks for it. Neither the type of a file system nor the name of a host can tell
 * that, because an NFS server has a local disk, and two sandboxes on one host have their own /tmp.
 */
final class Marker implements AutoCloseable {
  private static final String PREFIX = ".hearth-marker-";

  final File file;

  /** Creates the marker in a directory, or else in the nearest of its parents that exists. */
  Marker(File directory) throws IOException {
    File existing = directory;
    while (existing.getParentFile() != null && !existing.isDirectory()) {
      existing = existing.getParentFile();
    }
    file = new File(existing, PREFIX + UUID.randomUUID());
    Files.createFile(file.toPath());
  }

  @Override
  public void close() {
    file.delete();
  }

  /** Reports whether this process sees the marker of another process. */
  static boolean isVisible(String path) {
    File file = new File(path);
    if (!file.getName().startsWith(PREFIX)) { // the peer must not learn of other files
      return false;
    }
    if (file.exists()) {
      return true;
    }
    revalidate(file.getParentFile());
    return file.exists();
  }

  /** An NFS client remembers that an entry was missing until it opens the entry's directory. */
  private static void revalidate(File directory) {
    if (directory == null) {
      return;
    }
    revalidate(directory.getParentFile());
    try {
      Files.newDirectoryStream(directory.toPath()).close();
    } catch (IOException e) { // the marker is not visible either, or needs no such help
    }
  }
}
