package io.hearthd.spark.files;

import static io.hearthd.spark.files.IncompleteInputError.raise;
import static io.hearthd.spark.files.LostConfiguration.DEFAULT_SCHEME;

import io.hearthd.spark.files.JobDirectory.Use;
import io.hearthd.spark.files.Write.Kind;
import java.io.File;
import java.io.IOException;
import java.net.URI;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FSDataInputStream;
import org.apache.hadoop.fs.FSDataOutputStream;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.FsConstants;
import org.apache.hadoop.fs.LocalFileSystem;
import org.apache.hadoop.fs.LocatedFileStatus;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.PathFilter;
import org.apache.hadoop.fs.RemoteIterator;
import org.apache.hadoop.fs.permission.FsPermission;
import org.apache.hadoop.util.Progressable;

/**
 * The local file system of a driver. It checks the reads and writes that no SQL plan shows, such as
 * globs, RDDs and ML models.
 *
 * <p>A path that only the user's machine has looks like a directory that cannot be listed. So a
 * reader fails instead of finding nothing, and an overwrite deletes the path first, as it would on
 * that machine.
 */
public final class DriverFileSystem extends LocalFileSystem {
  /** Matches the directories that a writer creates in its dataset before it writes any rows. */
  private static final Pattern STAGING =
      Pattern.compile("(.*?)/(_temporary|_delta_log|\\.spark-staging-[^/]*|\\.hive-staging[^/]*)/");

  private static final JobDirectory DIRECTORY = JobDirectory.CURRENT;

  /** The file system that this one has replaced, which is Hive's in most builds of Spark. */
  private FileSystem original;

  /** Replaces the instance in Hadoop's cache. A property would also reach the executors. */
  static void install(Configuration conf) throws IOException {
    if (conf.getBoolean("fs.file.impl.disable.cache", false)) {
      conf.setBoolean("fs.file.impl.disable.cache", false); // this instance survives a close
    }
    FileSystem cached = FileSystem.get(FsConstants.LOCAL_FS_URI, conf);
    if (cached instanceof DriverFileSystem) {
      return;
    }
    cached.close(); // which removes it from the cache
    Configuration own = new Configuration(conf);
    own.set("fs.file.impl", DriverFileSystem.class.getName());
    cached = FileSystem.get(FsConstants.LOCAL_FS_URI, own);
    if (!(cached instanceof DriverFileSystem)) {
      throw new IOException(
          "Hearth cannot check this job's files, because Hadoop keeps the local file system "
              + cached.getClass().getName()
              + "; remove fs.file.impl, or set HEARTH_STOCK_SPARK");
    }
    FileSystem original = FileSystem.newInstance(FsConstants.LOCAL_FS_URI, conf);
    ((DriverFileSystem) cached).replace(original, conf.get("fs.file.impl") != null);
  }

  /** A class that the job has chosen does all the work, including any checksums. */
  private void replace(FileSystem replaced, boolean isChosen) {
    original = replaced;
    if (isChosen && replaced.getClass() != LocalFileSystem.class) {
      fs = replaced;
      setWriteChecksum(false);
      setVerifyChecksum(false);
    }
  }

  /** Unlike Hadoop's version, this one does not need a RawLocalFileSystem below it. */
  @Override
  public File pathToFile(Path path) {
    checkPath(path);
    return new File(new Path(super.getWorkingDirectory(), path).toUri().getPath());
  }

  @Override
  public FSDataOutputStream append(Path path, int bufferSize, Progressable progress)
      throws IOException {
    return original.append(makeQualified(path), bufferSize, progress);
  }

  /** Stays in Hadoop's cache, because many programs close the shared instance after each use. */
  @Override
  public void close() {
    processDeleteOnExit();
  }

  private String nameOf(Path path) {
    return DIRECTORY.nameOf(pathToFile(path).getPath());
  }

  // Paths without a scheme, for LostConfiguration.

  @Override
  public URI getUri() {
    return LostConfiguration.isCompletingOutput()
        ? URI.create(DEFAULT_SCHEME + ":///")
        : super.getUri();
  }

  @Override
  public Path getWorkingDirectory() {
    Path directory = super.getWorkingDirectory();
    return LostConfiguration.isCompletingOutput()
        ? new Path(DEFAULT_SCHEME, null, directory.toUri().getPath())
        : directory;
  }

  @Override
  public Path makeQualified(Path path) {
    if (LostConfiguration.isQualifyingOutput()) {
      LostConfiguration.checkPath(path.toString());
    }
    return super.makeQualified(path);
  }

  // Reads.

  /** With a stream's log, Spark would read that through another API, and find it empty. */
  private boolean isMissing(Path path) {
    return !path.getName().equals("_spark_metadata") && DIRECTORY.isMissing(nameOf(path));
  }

  @Override
  public boolean exists(Path path) throws IOException {
    return isMissing(path) || super.exists(path);
  }

  @Override
  public FileStatus getFileStatus(Path path) throws IOException {
    if (isMissing(path)) {
      return new FileStatus(0L, true, 1, 0L, 0L, makeQualified(path));
    }
    return super.getFileStatus(path);
  }

  @Override
  public FSDataInputStream open(Path path, int bufferSize) throws IOException {
    raise(DIRECTORY.checkComplete(nameOf(path)));
    return super.open(path, bufferSize);
  }

  @Override
  public FileStatus[] listStatus(Path path) throws IOException {
    beforeListing(path);
    return isMissing(path) ? new FileStatus[0] : super.listStatus(path);
  }

  @Override
  public RemoteIterator<LocatedFileStatus> listLocatedStatus(Path path) throws IOException {
    beforeListing(path);
    return super.listLocatedStatus(path);
  }

  /** Delta Lake lists its log before each read and write, and commits through another API. */
  private void beforeListing(Path path) throws IOException {
    String name = nameOf(path);
    if (name != null && name.endsWith("/_delta_log")) {
      String table = new File(name).getParent();
      raise(DIRECTORY.checkCurrent(table));
      if (pathToFile(path).exists()) {
        DIRECTORY.addDataset(table);
      }
    }
    raise(DIRECTORY.checkComplete(name));
  }

  @Override
  public FileStatus[] globStatus(Path pattern) throws IOException {
    raise(DIRECTORY.checkGlob(pathToFile(pattern).getPath()));
    return original.globStatus(makeQualified(pattern)); // it lists more than the pattern matches
  }

  @Override
  public FileStatus[] globStatus(Path pattern, PathFilter filter) throws IOException {
    raise(DIRECTORY.checkGlob(pathToFile(pattern).getPath()));
    return original.globStatus(makeQualified(pattern), filter);
  }

  // Writes.

  @Override
  public boolean rename(Path from, Path to) throws IOException {
    raise(DIRECTORY.checkComplete(nameOf(from)));
    return original.rename(makeQualified(from), makeQualified(to));
  }

  @Override
  public boolean mkdirs(Path path) throws IOException {
    beforeCreating(path);
    return isInReadOnlyWarehouse(path) || super.mkdirs(path);
  }

  @Override
  public boolean mkdirs(Path path, FsPermission permission) throws IOException {
    beforeCreating(path);
    return isInReadOnlyWarehouse(path) || super.mkdirs(path, permission);
  }

  /**
   * A catalog creates an empty directory in the warehouse for a database, and Hive also does for a
   * table with a LOCATION. Neither needs it, and a write of rows there is still refused.
   */
  private boolean isInReadOnlyWarehouse(Path path) {
    return DIRECTORY.use() == Use.READ_ONLY && (nameOf(path) + "/").startsWith("spark-warehouse/");
  }

  private void beforeCreating(Path path) {
    Matcher match = STAGING.matcher(pathToFile(path).getPath() + "/");
    if (match.lookingAt() && !match.group(1).isEmpty()) {
      admit(Kind.FILES, match.group(1), null);
    }
  }

  private void admit(Kind kind, String path, String typed) {
    boolean needsWarehouse = DIRECTORY.use() == Use.NOTEBOOK; // a task's thread could not tell
    boolean isTable = needsWarehouse && PlanReader.isInWarehouse(path, getConf());
    WriteGuard.admit(new Write(kind, path, isTable, typed));
  }

  /**
   * Spark deletes an old ML model or table before it has a plan for the new one, whose refusal
   * would then come too late. A program may still delete other files that only its driver sees.
   */
  @Override
  public boolean delete(Path path, boolean recursive) throws IOException {
    String name = nameOf(path);
    if (!recursive || (name != null && name.startsWith(".hearth"))) {
      return super.delete(path, recursive);
    }
    File directory = pathToFile(path);
    boolean wasMissing = isMissing(path);
    boolean lacksScheme = DEFAULT_SCHEME.equals(path.toUri().getScheme());
    boolean isChecked = name != null || lacksScheme || isCommittedDataset(directory);
    if (isChecked && (wasMissing || directory.exists())) {
      admit(Kind.DELETE, directory.getPath(), lacksScheme ? path.toString() : null);
    }
    DIRECTORY.noteReplaced(name);
    if (!wasMissing && !super.delete(path, true)) {
      return false;
    }
    if (name != null) {
      DIRECTORY.noteDeleted(name);
      DIRECTORY.addDataset(name); // such as an ML model, which consists of several writes
    }
    return true;
  }

  private static boolean isCommittedDataset(File directory) {
    return Stream.of("_SUCCESS", "metadata/_SUCCESS", "_delta_log")
        .anyMatch(mark -> new File(directory, mark).exists());
  }
}
