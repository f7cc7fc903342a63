package io.hearthd.spark.files;

import java.io.File;
import java.io.IOException;
import org.apache.hadoop.fs.FSDataInputStream;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.LocatedFileStatus;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.PathFilter;
import org.apache.hadoop.fs.RemoteIterator;

/**
 * The local file system of a cluster-mode driver. It asks Project before each read and write in the
 * driver's directory.
 *
 * <p>A path that only the user's machine has looks like a directory that cannot be listed. So a
 * reader fails instead of finding nothing, and an overwrite deletes the path first, as it would on
 * that machine.
 */
public final class ProjectFileSystem extends DriverFileSystem {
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
    return super.globStatus(pattern);
  }

  @Override
  public FileStatus[] globStatus(Path pattern, PathFilter filter) throws IOException {
    Project.requireMatches(pathToFile(pattern).getPath());
    return super.globStatus(pattern, filter);
  }

  @Override
  void beforeWriting(String dataset) throws IOException {
    beginWrite(dataset);
    super.beforeWriting(dataset);
  }

  /** Reports whether an absolute path comes from a relative one such as ../out. */
  static boolean isOutside(String path) {
    String around = FileServer.DIR.getParent() + "/";
    return Project.nameOf(path) == null
        && path.startsWith(around)
        && !path.startsWith(around + "scratch/");
  }

  /** Takes the absolute path of a dataset. */
  static void beginWrite(String dataset) throws IOException {
    if (isOutside(dataset)) {
      throw new IOException(
          "cannot write to ../"
              + dataset.substring(FileServer.DIR.getParent().length() + 1)
              + ", which is outside the cluster's copy of the project; use a path within the"
              + " project, or shared storage");
    }
    Project.beginWrite(Project.nameOf(dataset));
  }

  @Override
  public boolean rename(Path from, Path to) throws IOException {
    Project.requireComplete(nameOf(from));
    return super.rename(from, to);
  }

  @Override
  public boolean delete(Path path, boolean recursive) throws IOException {
    String name = nameOf(path);
    if (name == null || !recursive) {
      return super.delete(path, recursive);
    }
    Notebooks.requireNotOnLaptop(name);
    EarlierRuns.startsAfresh(makeQualified(path));
    boolean wasMissing = isMissing(path);
    if (!wasMissing && !super.delete(path, true)) {
      return false;
    }
    Project.noteDeleted(name);
    Project.addDataset(name); // such as an ML model, which consists of several writes
    return true;
  }
}
