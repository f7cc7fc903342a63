package io.hearthd.spark.files;

import io.hearthd.spark.Directories;
import io.hearthd.spark.internal.Reflection;
import java.io.ByteArrayOutputStream;
import java.io.EOFException;
import java.io.File;
import java.io.FileNotFoundException;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.io.OutputStream;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import java.util.function.IntFunction;
import org.apache.hadoop.fs.FSDataInputStream;
import org.apache.hadoop.fs.FSInputStream;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.FileUtil;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.permission.FsPermission;
import org.apache.spark.TaskContext;
import org.apache.spark.api.plugin.ExecutorPlugin;
import org.apache.spark.api.plugin.PluginContext;
import org.apache.spark.util.TaskCompletionListener;

/**
 * Forwards an executor's operations on its driver's files to FileServer. For a path that isRemote
 * accepts, each public static method here replaces its namesake in Hadoop's RawLocalFileSystem: see
 * FileHooks.
 */
public final class FileClient implements ExecutorPlugin {
  private static final String REMEDY = "use storage that all hosts share, such as S3, HDFS or NFS";

  /** It is null unless the driver has Hearth's plugin. */
  private static volatile PluginContext driver;

  /** It is null unless the driver has SharedDisks. */
  private static volatile ExecutorDisks disks;

  /** It is null if this executor can use the directory without help. */
  private static volatile String driverDir;

  /** It is null unless this executor sees the driver's directory. */
  private static volatile String sharedDir;

  private boolean hasProject;
  private boolean hasAddedFiles;

  /** The latest stage for which this executor knows which files the driver has changed. */
  private int knownStage = -1;

  @Override
  public void init(PluginContext context, Map<String, String> conf) {
    hasProject = conf.containsKey("project");
    hasAddedFiles = conf.containsKey("added");
    String dir = conf.get("dir"); // a driver in client mode serves no directory
    if (dir != null && new File(dir, ".hearth-spark.properties").canWrite()) {
      sharedDir = dir;
    } else {
      driverDir = dir;
    }
    String driverTemp = conf.get(SharedDisks.DRIVER_TEMP);
    if (driverTemp != null) {
      disks = new ExecutorDisks(context, dir != null, driverTemp, sharedDir);
      try {
        disks.join();
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
    }
    driver = context;
  }

  @Override
  public synchronized void onTaskStart() {
    TaskContext task = TaskContext.get();
    if (task.stageId() <= knownStage) {
      return;
    }
    try {
      if (hasProject) {
        ChangedFiles.publish((String) ask("changes", ".", task.stageId()));
      }
      if (hasAddedFiles) {
        for (String name : (String[]) ask("changedAdded", ".")) {
          AddedFiles.withdraw(name);
        }
      }
      knownStage = task.stageId();
    } catch (IOException e) { // Spark would only log an exception from here
      TaskCompletionListener fail =
          unused -> {
            throw new UncheckedIOException(e);
          };
      task.addTaskCompletionListener(fail);
    }
  }

  public static boolean isRemote(FileSystem fs, Path path) throws IOException {
    return driver != null && path != null && nameInDriver(fs, path) != null;
  }

  /** Like isRemote, but it fails if the driver would not find a file that is created here. */
  public static boolean isCreatedRemotely(FileSystem fs, Path path) throws IOException {
    boolean isRemote = isRemote(fs, path);
    if (!isRemote && disks != null) {
      disks.requireShared(new Path(fs.getWorkingDirectory(), path).toUri().getPath());
    }
    return isRemote;
  }

  /** Only the driver knows whether a directory is complete, even if this executor can list it. */
  public static boolean isListedRemotely(FileSystem fs, Path path) throws IOException {
    String absolute = new Path(fs.getWorkingDirectory(), path).toUri().getPath();
    boolean isShared = sharedDir != null && absolute.startsWith(sharedDir + "/");
    if (isShared && !absolute.contains("/.hearth") && !absolute.contains("/_temporary/")) {
      ask("check", "." + absolute.substring(sharedDir.length()));
    }
    return isRemote(fs, path);
  }

  /**
   * Returns a path's name in the driver's directory, or null if the path is this host's. The name
   * of a path in a dataset that ExecutorDisks forwards is the absolute path.
   *
   * <p>Most relative paths arrive resolved by the driver. Some, such as that of
   * saveAsNewAPIHadoopFile, are resolved in the executor's directory. They mean the driver's files
   * too, unless the executor has its own entry of that name, for example from --files. The links to
   * its copy of the project do not count.
   */
  private static String nameInDriver(FileSystem fs, Path path) throws IOException {
    String absolute = new Path(fs.getWorkingDirectory(), path).toUri().getPath();
    if (driverDir != null && (absolute + "/").startsWith(driverDir + "/")) {
      return "." + absolute.substring(driverDir.length());
    }
    String ownDir = Directories.PROJECT.getPath() + "/";
    if (!absolute.startsWith(ownDir)) {
      return disks != null && disks.isForwarded(absolute) ? absolute : null;
    }
    boolean isClientMode = driverDir == null && sharedDir == null;
    if (isClientMode || Directories.hasChdir()) { // then no relative path has led here
      return null;
    }
    String name = absolute.substring(ownDir.length());
    // A checksum stays with its file.
    File entry = new File(ownDir, name.split("/")[0].replaceFirst("^\\.(.+)\\.crc$", "$1"));
    boolean isOwn = entry.exists() && !Files.isSymbolicLink(entry.toPath());
    return isOwn || ExecutorDisks.isCopyingToLocal() ? null : name;
  }

  private static Object ask(String operation, String name, Object... args) throws IOException {
    Object response;
    try {
      response = driver.ask(new Object[] {operation, name, args});
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted while waiting for the driver's " + name);
    } catch (Exception e) {
      response = e;
    }
    if (response instanceof IncompleteInputError) {
      IncompleteInputError.raise((Throwable) response);
    }
    if (response instanceof FileNotFoundException) {
      throw new FileNotFoundException(((Exception) response).getMessage());
    }
    if (response instanceof Exception) {
      // Never an EOFException, which some readers take for the end of the data.
      throw new IOException(
          operation + " of " + name + " in the driver's directory: " + response + "; " + REMEDY);
    }
    return response;
  }

  /** All operations that are not forwarded call this, so none acts on the wrong host's disk. */
  public static File pathToFile(FileSystem fs, Path path) throws IOException {
    throw new IOException(
        path + " is in the driver's directory, where executors cannot do this; " + REMEDY);
  }

  public static boolean exists(FileSystem fs, Path path) throws IOException {
    return Boolean.TRUE.equals(ask("exists", nameInDriver(fs, path)));
  }

  /** The result has the driver's path, because a stream's file sink in Spark 3 records it. */
  public static FileStatus getFileStatus(FileSystem fs, Path path) throws IOException {
    FileServer.Status status = (FileServer.Status) ask("status", nameInDriver(fs, path));
    return convert(fs, new Path(null, null, status.path), status);
  }

  public static FileStatus getFileLinkStatus(FileSystem fs, Path path) throws IOException {
    return getFileStatus(fs, path);
  }

  public static FileStatus[] listStatus(FileSystem fs, Path path) throws IOException {
    Object response = ask("list", nameInDriver(fs, path));
    if (response instanceof FileServer.Status) {
      return new FileStatus[] {convert(fs, path, (FileServer.Status) response)};
    }
    List<?> entries = (List<?>) response;
    FileStatus[] converted = new FileStatus[entries.size()];
    for (int i = 0; i < converted.length; i++) {
      FileServer.Status entry = (FileServer.Status) entries.get(i);
      converted[i] = convert(fs, new Path(path, new Path(null, null, entry.name)), entry);
    }
    return converted;
  }

  private static FileStatus convert(FileSystem fs, Path path, FileServer.Status status) {
    String user = System.getProperty("user.name");
    return new FileStatus(
        status.length,
        status.isDirectory,
        1,
        fs.getDefaultBlockSize(path),
        status.modifiedMs,
        status.modifiedMs,
        FsPermission.valueOf("-" + status.permissions),
        user,
        user,
        fs.makeQualified(path));
  }

  public static boolean mkdirs(FileSystem fs, Path path) throws IOException {
    return Boolean.TRUE.equals(ask("mkdirs", nameInDriver(fs, path)));
  }

  /** New files and directories get the default mode, since only the owner can reach them. */
  public static boolean mkdirs(FileSystem fs, Path path, FsPermission unused) throws IOException {
    return mkdirs(fs, path);
  }

  public static boolean rename(FileSystem fs, Path from, Path to) throws IOException {
    if (!isRemote(fs, from) || !isRemote(fs, to)) {
      return FileUtil.copy(fs, from, fs, to, true, fs.getConf());
    }
    return Boolean.TRUE.equals(ask("rename", nameInDriver(fs, from), nameInDriver(fs, to)));
  }

  public static boolean delete(FileSystem fs, Path path, boolean recursive) throws IOException {
    return Boolean.TRUE.equals(ask("delete", nameInDriver(fs, path), recursive));
  }

  public static void setPermission(FileSystem fs, Path path, FsPermission mode) throws IOException {
    String text =
        mode.getUserAction().SYMBOL + mode.getGroupAction().SYMBOL + mode.getOtherAction().SYMBOL;
    ask("chmod", nameInDriver(fs, path), text);
  }

  public static void setTimes(FileSystem fs, Path path, long mtime, long atime) throws IOException {
    ask("touch", nameInDriver(fs, path), mtime, atime);
  }

  public static FSDataInputStream open(FileSystem fs, Path path, int unused) throws IOException {
    String name = nameInDriver(fs, path);
    FileServer.Status status = (FileServer.Status) ask("status", name);
    if (status.isDirectory) {
      throw new FileNotFoundException(path + " (Is a directory)");
    }
    return new FSDataInputStream(
        new Input(name, status, FileSystem.getStatistics("file", fs.getClass())));
  }

  /** All variants of create and append call this. */
  public static OutputStream createOutputStreamWithMode(
      FileSystem fs, Path path, boolean append, FsPermission unused) throws IOException {
    String name = nameInDriver(fs, path);
    return new Output(name, (FileServer.Status) ask("create", name, append));
  }

  /** Reads a file up to the length that it had when it was opened. */
  private static final class Input extends FSInputStream {
    private static final int MIN_CHUNK = 64 << 10;

    private final String name;
    private final FileServer.Status status;
    private final FileSystem.Statistics statistics;
    private byte[] chunk = new byte[0];
    private long chunkOffset;
    private long position;

    Input(String name, FileServer.Status status, FileSystem.Statistics statistics) {
      this.name = name;
      this.status = status;
      this.statistics = statistics;
    }

    @Override
    public synchronized void seek(long offset) throws IOException {
      if (offset < 0) {
        throw new EOFException("Cannot seek to a negative offset");
      }
      position = offset;
    }

    @Override
    public synchronized long getPos() {
      return position;
    }

    @Override
    public boolean seekToNewSource(long offset) {
      return false;
    }

    @Override
    public synchronized int available() {
      return (int) Math.max(0L, Math.min(status.length - position, Integer.MAX_VALUE));
    }

    @Override
    public int read() throws IOException {
      byte[] one = new byte[1];
      return read(one, 0, 1) < 0 ? -1 : one[0] & 0xff;
    }

    /** Reads less than length only at the end, like a local file. */
    @Override
    public synchronized int read(byte[] into, int offset, int length) throws IOException {
      int total = Math.min(length, available());
      int done = 0;
      while (done < total) {
        if (position < chunkOffset || position >= chunkOffset + chunk.length) {
          fetch(total - done);
        }
        int start = (int) (position - chunkOffset);
        int n = Math.min(total - done, chunk.length - start);
        System.arraycopy(chunk, start, into, offset + done, n);
        position += n;
        done += n;
      }
      statistics.incrementBytesRead(total);
      return total == 0 && length > 0 ? -1 : total;
    }

    /**
     * Unlike Hadoop's default, this accepts ranges that overlap, as those of a checksum file do. It
     * uses reflection and raw types, and lacks {@code @Override}, because Spark 3's Hadoop has
     * neither this method nor FileRange.
     */
    @SuppressWarnings("rawtypes")
    public void readVectored(List ranges, IntFunction allocate) throws IOException {
      for (Object range : ranges) {
        byte[] data = new byte[(Integer) Reflection.call(range, "getLength")];
        readFully((Long) Reflection.call(range, "getOffset"), data);
        ByteBuffer buffer = ((ByteBuffer) allocate.apply(data.length)).put(data);
        buffer.flip();
        try {
          Class.forName("org.apache.hadoop.fs.FileRange")
              .getMethod("setData", CompletableFuture.class)
              .invoke(range, CompletableFuture.completedFuture(buffer));
        } catch (ReflectiveOperationException e) {
          throw new IOException(e);
        }
      }
    }

    @SuppressWarnings("rawtypes")
    public void readVectored(List ranges, IntFunction allocate, Consumer unused)
        throws IOException {
      readVectored(ranges, allocate);
    }

    /** Reads further ahead for as long as the reads are sequential. */
    private void fetch(int wanted) throws IOException {
      int ahead = position == chunkOffset + chunk.length ? 4 * chunk.length : 0;
      int size = Math.min(available(), Math.max(wanted, Math.max(ahead, MIN_CHUNK)));
      chunk = (byte[]) ask("read", name, status.inode, position, size);
      chunkOffset = position;
    }
  }

  /** After one failure every flush fails, so that a task cannot commit a file with a gap. */
  private static final class Output extends OutputStream {
    private final String name;
    private final String inode;
    private final ByteArrayOutputStream pending = new ByteArrayOutputStream();
    private long position;
    private IOException failure;

    Output(String name, FileServer.Status status) {
      this.name = name;
      inode = status.inode;
      position = status.length;
    }

    @Override
    public void write(int value) throws IOException {
      write(new byte[] {(byte) value}, 0, 1);
    }

    @Override
    public synchronized void write(byte[] data, int offset, int length) throws IOException {
      int done = 0;
      while (done < length) {
        int n = Math.min(length - done, FileServer.MAX_CHUNK - pending.size());
        pending.write(data, offset + done, n);
        done += n;
        if (pending.size() == FileServer.MAX_CHUNK) {
          flush();
        }
      }
    }

    @Override
    public synchronized void flush() throws IOException {
      if (failure != null) {
        throw new IOException(failure.getMessage());
      }
      if (pending.size() == 0) {
        return;
      }
      try {
        ask("write", name, inode, position, pending.toByteArray());
      } catch (IOException e) {
        failure = e;
        throw e;
      }
      position += pending.size();
      pending.reset();
    }

    @Override
    public void close() throws IOException {
      flush();
    }
  }
}
