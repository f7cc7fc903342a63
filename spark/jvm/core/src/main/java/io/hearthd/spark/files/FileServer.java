package io.hearthd.spark.files;

import io.hearthd.spark.Directories;
import java.io.File;
import java.io.FileNotFoundException;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.io.Serializable;
import java.lang.management.ManagementFactory;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.attribute.PosixFileAttributes;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.LocalFileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.RawLocalFileSystem;
import org.apache.spark.SparkContext;
import org.apache.spark.api.plugin.DriverPlugin;
import org.apache.spark.api.plugin.PluginContext;

/**
 * Serves the working directory of a cluster-mode driver to its executors, so that relative paths
 * work on hosts with separate disks (ADR 0046). FileClient is the other end.
 *
 * <p>A request is an array of the operation, a path, and arguments. The path is relative to DIR if
 * it starts with "./", and otherwise as the program wrote it. The driver keeps no file open between
 * requests, so a lost executor leaks nothing.
 */
public final class FileServer implements DriverPlugin {
  /** The most data in one message. Spark's heartbeats share the connection. */
  static final int MAX_CHUNK = 1 << 20;

  /** The directory that ends with the job. Without --chdir, it is also the working directory. */
  private static final File DIR = Directories.PROJECT;

  private SparkContext context;
  private RawLocalFileSystem hadoop;
  private ChangedFiles changes;
  private AddedFiles added;

  /** In client mode it serves nothing, because executors may have fewer rights than the driver. */
  private final boolean clusterMode;

  public FileServer(boolean clusterMode) {
    this.clusterMode = clusterMode;
  }

  @Override
  public Map<String, String> init(SparkContext context, PluginContext unused) {
    this.context = context;
    if (!clusterMode) {
      return Collections.emptyMap();
    }
    Map<String, String> forExecutors = new HashMap<>();
    forExecutors.put("dir", DIR.getPath());
    if (ChangedFiles.ARCHIVE.exists() && !Directories.hasChdir()) { // otherwise it is read-only
      forExecutors.put("project", "true");
    }
    added = new AddedFiles(System.getProperty("spark.files", ""));
    if (!added.isEmpty()) {
      forExecutors.put("added", "true");
    }
    return forExecutors;
  }

  /** Returns an exception as the response, because Spark would log and wrap one that is thrown. */
  @Override
  public Object receive(Object message) {
    Object[] request = (Object[]) message;
    try {
      return serve((String) request[0], resolve((String) request[1]), (Object[]) request[2]);
    } catch (NoSuchFileException e) {
      return new FileNotFoundException("File " + e.getFile() + " does not exist");
    } catch (IOException | IncompleteInputError e) {
      return e;
    }
  }

  /** Follows the links that the job has made, as the driver would, except to Hearth's files. */
  private File resolve(String name) throws IOException {
    if (!clusterMode) {
      throw new IOException("a driver in client mode serves no files");
    }
    File file = (name + "/").startsWith("./") ? new File(DIR, name) : asInProgram(name);
    boolean isServed =
        !name.startsWith("/")
            || SharedDisks.isAccepted(name)
            || name.startsWith(SharedDisks.tempDir() + SharedDisks.TEMPORARY_CHECKPOINT);
    if (!isServed || ("/" + name + "/").contains("/../") || isPrivate(file)) {
      throw new IOException(file + " is not among the job's files");
    }
    return file;
  }

  /** A notebook's working directory can be below DIR. */
  private File asInProgram(String path) throws IOException {
    return local().pathToFile(new Path(path.startsWith("/") ? path : "./" + path));
  }

  private LocalFileSystem local() throws IOException {
    return FileSystem.getLocal(context.hadoopConfiguration());
  }

  private static boolean isPrivate(File file) throws IOException {
    return file.getCanonicalPath().startsWith(DIR.getCanonicalPath() + "/.hearth");
  }

  private Object serve(String operation, File file, Object[] args)
      throws IOException, IncompleteInputError {
    switch (operation) {
      case "exists":
        return file.exists();
      case "changes":
        return changes().before((Integer) args[0]);
      case "changedAdded":
        return added.changed();
      case "status":
        return new Status(file);
      case "list":
        requireComplete(file);
        return list(file);
      case "check":
        requireComplete(file);
        return true;
      case "mkdirs":
        return file.mkdirs() || file.isDirectory();
      case "create":
        new FileOutputStream(file, (Boolean) args[0]).close();
        return new Status(file);
      case "read":
      case "write":
        return transfer(file, (String) args[0], (Long) args[1], args[2]);
      case "rename":
        return hadoop().rename(entry(file), entry(resolve((String) args[0])));
      case "delete":
        return hadoop().delete(entry(file), (Boolean) args[0]);
      case "chmod": // Hadoop would start a process
        Files.setPosixFilePermissions(
            file.toPath(), PosixFilePermissions.fromString((String) args[0]));
        return true;
      case "touch":
        hadoop().setTimes(entry(file), (Long) args[0], (Long) args[1]);
        return true;
      default:
        throw new IOException("the driver's version of Hearth cannot " + operation + " a file");
    }
  }

  private static void requireComplete(File file) {
    JobDirectory directory = JobDirectory.CURRENT;
    String name = directory.nameOf(file.toPath().normalize().toString());
    IncompleteInputError.raise(directory.checkComplete(name));
  }

  /** Refuses the directory itself, with which Hearth's files would be copied or deleted. */
  private static Path entry(File file) throws IOException {
    if (file.getCanonicalFile().equals(DIR.getCanonicalFile())) {
      throw new IOException("an executor cannot replace the driver's directory");
    }
    return new Path(file.getPath());
  }

  private synchronized ChangedFiles changes() throws IOException {
    if (changes == null) {
      changes = new ChangedFiles(ManagementFactory.getRuntimeMXBean().getStartTime());
    }
    return changes;
  }

  private synchronized RawLocalFileSystem hadoop() throws IOException {
    if (hadoop == null) {
      hadoop = new RawLocalFileSystem();
      hadoop.initialize(URI.create("file:///"), context.hadoopConfiguration());
    }
    return hadoop;
  }

  /** Returns a list with the Status of each entry of a directory, or the Status of a file. */
  private static Object list(File dir) throws IOException {
    Status own = new Status(dir);
    if (!own.isDirectory) {
      return own;
    }
    File[] files = dir.listFiles();
    if (files == null) {
      throw new IOException("cannot list " + dir);
    }
    List<Status> entries = new ArrayList<>();
    for (File file : files) {
      try {
        if (!isPrivate(file)) {
          entries.add(new Status(file));
        }
      } catch (NoSuchFileException e) { // it was deleted meanwhile
      }
    }
    return entries;
  }

  /** Writes data if it is a byte array. Otherwise data is the number of bytes to read. */
  private static byte[] transfer(File file, String inode, long offset, Object data)
      throws IOException {
    Status status = new Status(file);
    if (!file.isFile() || !status.inode.equals(inode) || status.length < offset) {
      throw new IOException(file + " was replaced while a task had it open");
    }
    boolean writes = data instanceof byte[];
    try (RandomAccessFile open = new RandomAccessFile(file, writes ? "rw" : "r")) {
      open.seek(offset);
      if (writes) {
        open.write((byte[]) data);
        return new byte[0];
      }
      byte[] read = new byte[Math.min((Integer) data, MAX_CHUNK)];
      open.readFully(read);
      return read;
    }
  }

  /** Workers of different versions exchange this class, so its fields must stay. */
  static final class Status implements Serializable {
    private static final long serialVersionUID = 1L;

    final String name;
    final String path;
    final String inode;
    final String permissions;
    final boolean isDirectory;
    final long length;
    final long modifiedMs;

    Status(File file) throws IOException {
      if (!file.exists()) { // also below a regular file, for which NIO has another exception
        throw new NoSuchFileException(file.getPath());
      }
      PosixFileAttributes read = Files.readAttributes(file.toPath(), PosixFileAttributes.class);
      name = file.getName();
      path = file.getPath();
      inode = read.fileKey().toString();
      permissions = PosixFilePermissions.toString(read.permissions());
      isDirectory = read.isDirectory();
      length = read.size();
      modifiedMs = read.lastModifiedTime().toMillis();
    }
  }
}
