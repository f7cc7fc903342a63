package io.hearthd.spark.shuffle;

import static java.nio.file.LinkOption.NOFOLLOW_LINKS;

import java.io.EOFException;
import java.io.File;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.SecureDirectoryStream;
import java.nio.file.attribute.BasicFileAttributeView;
import java.nio.file.attribute.BasicFileAttributes;
import java.util.Collections;

/**
 * A file below one of an application's directories. The application can replace any part of the
 * path at any time, so each part is opened relative to the previous one, without following links.
 */
final class GrantedFile {
  final Path path;
  Path root;

  GrantedFile(String app, String name) {
    path = new File(name).toPath().normalize();
    String[] grant = ShuffleService.grant(app);
    for (int i = 1; i < grant.length && root == null; i++) {
      File dir = new File(grant[i]);
      if (name.contains("/" + dir.getParentFile().getName() + "/")) { // another disk may hang
        root = rootIfBelow(dir);
      }
    }
    if (root == null) {
      throw new SecurityException("the path is outside the directories of " + app);
    }
  }

  /** Executors resolve the links in dir's parent, which are the operator's. */
  Path rootIfBelow(File dir) {
    try {
      Path real = new File(dir.getParentFile().getCanonicalFile(), dir.getName()).toPath();
      return path.startsWith(real) && !path.equals(real) ? real : null;
    } catch (IOException e) {
      throw new IllegalStateException("cannot resolve " + dir, e);
    }
  }

  /** Checks before an open, which would block on a named pipe. */
  void require(boolean ordinary) throws IOException {
    if (!ordinary) {
      throw new IOException("the path of a block contains a link or a special file");
    }
  }

  static BasicFileAttributes stat(SecureDirectoryStream<Path> dir, Path name) throws IOException {
    return dir.getFileAttributeView(name, BasicFileAttributeView.class, NOFOLLOW_LINKS)
        .readAttributes();
  }

  SecureDirectoryStream<Path> openParent() throws IOException {
    BasicFileAttributes named =
        Files.readAttributes(root, BasicFileAttributes.class, NOFOLLOW_LINKS);
    require(named.isDirectory());
    SecureDirectoryStream<Path> dir = (SecureDirectoryStream<Path>) Files.newDirectoryStream(root);
    try {
      require(named.fileKey().equals(stat(dir, new File(".").toPath()).fileKey()));
      for (int i = root.getNameCount(); i < path.getNameCount() - 1; i++) {
        require(stat(dir, path.getName(i)).isDirectory());
        SecureDirectoryStream<Path> parent = dir;
        dir = parent.newDirectoryStream(path.getName(i), NOFOLLOW_LINKS);
        parent.close();
      }
    } catch (IOException e) {
      dir.close();
      throw e;
    }
    return dir;
  }

  FileChannel open() throws IOException {
    try (SecureDirectoryStream<Path> dir = openParent()) {
      require(stat(dir, path.getFileName()).isRegularFile());
      return (FileChannel)
          dir.newByteChannel(path.getFileName(), Collections.singleton(NOFOLLOW_LINKS));
    }
  }

  void delete() throws IOException {
    try (SecureDirectoryStream<Path> dir = openParent()) {
      dir.deleteFile(path.getFileName());
    }
  }

  long size() throws IOException {
    try (FileChannel file = open()) {
      return file.size();
    }
  }

  /** Returns two entries of a shuffle index, which is an array of 8-byte offsets. */
  long[] readOffsets(int from, int to) throws IOException {
    ByteBuffer start = ByteBuffer.allocate(8);
    ByteBuffer end = ByteBuffer.allocate(8);
    try (FileChannel file = open()) {
      if (file.read(start, 8L * from) < 8 || file.read(end, 8L * to) < 8) {
        throw new EOFException();
      }
    }
    return new long[] {start.getLong(0), end.getLong(0)};
  }
}
