package io.hearthd.spark.files;

import java.io.File;
import java.io.IOException;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FSDataInputStream;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.LocalFileSystem;
import org.apache.hadoop.fs.LocatedFileStatus;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.PathFilter;
import org.apache.hadoop.fs.RemoteIterator;
import org.apache.hadoop.fs.permission.FsPermission;

/**
 * The local file system of a cluster-mode driver. It asks Project before each read and write in the
 * driver's directory.
 *
 * <p>A path that only the user's machine has looks like a directory that cannot be listed. So a
 * reader fails instead of finding nothing, and an overwrite deletes the path first, as it would on
 * that machine.
 */
public final class ProjectFileSystem extends LocalFileSystem {
  /** Matches the directories that a writer creates in its dataset before it writes any rows. */
  private static final Pattern STAGING =
      Pattern.compile("(.*?)/(_temporary|_delta_log|\\.spark-staging-[^/]*|\\.hive-staging[^/]*)/");

  /** The file system that this one has replaced, which is Hive's in most builds of Spark. */
  private FileSystem original;

  /** Replaces the instance in Hadoop's cache. A property would also reach the executors. */
  static void install(Configuration conf) throws IOException {
    if (conf.get("fs.file.impl") != null || conf.getBoolean("fs.file.impl.disable.cache", false)) {
      throw new IOException("the job has configured its own local file system");
    }
    FileSystem original = FileSystem.getLocal(conf);
    if (original instanceof ProjectFileSystem) {
      return;
    }
    original.close(); // for a local file system, this only removes it from the cache
    Configuration own = new Configuration(conf);
    own.set("fs.file.impl", ProjectFileSystem.class.getName());
    FileSystem cached = FileSystem.getLocal(own);
    if (!(cached instanceof ProjectFileSystem)) {
      throw new IOException("another thread is using the local file system");
    }
    ((ProjectFileSystem) cached).original = original;
  }

  /** Stays in Hadoop's cache, because many programs close the shared instance after each use. */
  @Override
  public void close() {
    processDeleteOnExit();
  }

  private String nameOf(Path path) {
    return Project.nameOf(pathToFile(path).getPath());
  }

  /** With a stream's log, Spark would read that through another API, and find it empty. */
  private boolean isMissing(Path path) {
    return !path.getName().equals("_spark_metadata") && Project.isMissing(nameOf(path));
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
    Project.requireComplete(nameOf(path));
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
      Project.requireCurrent(table);
      if (pathToFile(path).exists()) {
        Project.addDataset(table);
      }
    }
    Project.requireComplete(name);
  }

  @Override
  public FileStatus[] globStatus(Path pattern) throws IOException {
    Project.requireMatches(pathToFile(pattern).getPath());
    return original.globStatus(makeQualified(pattern)); // it lists more than the pattern matches
  }

  @Override
  public FileStatus[] globStatus(Path pattern, PathFilter filter) throws IOException {
    Project.requireMatches(pathToFile(pattern).getPath());
    return original.globStatus(makeQualified(pattern), filter);
  }

  @Override
  public boolean mkdirs(Path path) throws IOException {
    beforeCreating(path);
    return super.mkdirs(path);
  }

  @Override
  public boolean mkdirs(Path path, FsPermission permission) throws IOException {
    beforeCreating(path);
    return super.mkdirs(path, permission);
  }

  private void beforeCreating(Path path) throws IOException {
    Matcher match = STAGING.matcher(pathToFile(path).getPath() + "/");
    if (match.lookingAt()) {
      beginWrite(match.group(1));
    }
  }

  /** Takes the absolute path of a dataset. */
  static void beginWrite(String dataset) throws IOException {
    String name = Project.nameOf(dataset);
    String around = FileServer.DIR.getParent() + "/";
    if (name == null && dataset.startsWith(around) && !dataset.startsWith(around + "scratch/")) {
      throw new IOException(
          "cannot write to ../"
              + dataset.substring(around.length())
              + ", which is outside the cluster's copy of the project; use a path within the"
              + " project, or shared storage");
    }
    Project.beginWrite(name);
  }

  @Override
  public boolean rename(Path from, Path to) throws IOException {
    Project.requireComplete(nameOf(from));
    return original.rename(makeQualified(from), makeQualified(to));
  }

  @Override
  public boolean delete(Path path, boolean recursive) throws IOException {
    String name = nameOf(path);
    if (name == null || !recursive) {
      return super.delete(path, recursive);
    }
    boolean wasMissing = isMissing(path);
    if (!wasMissing && !super.delete(path, true)) {
      return false;
    }
    Project.noteDeleted(name);
    Project.addDataset(name); // such as an ML model, which consists of several writes
    return true;
  }
}
