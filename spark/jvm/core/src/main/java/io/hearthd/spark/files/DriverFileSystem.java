package io.hearthd.spark.files;

import io.hearthd.spark.internal.Reflection;
import java.io.IOException;
import java.net.URI;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.FsConstants;
import org.apache.hadoop.fs.LocalFileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.PathFilter;
import org.apache.hadoop.fs.permission.FsPermission;

/**
 * The local file system of a driver. It asks SharedDisks before a writer deletes or creates a
 * dataset, which covers the writes that have no SQL plan, such as those of RDDs and ML models. It
 * also asks LostConfiguration about the paths of those writes.
 */
public class DriverFileSystem extends LocalFileSystem {
  /** Matches the directories that a writer creates in its dataset before it writes any rows. */
  private static final Pattern STAGING =
      Pattern.compile("(.*?)/(_temporary|_delta_log|\\.spark-staging-[^/]*|\\.hive-staging[^/]*)/");

  /** Deletes an old ML model. Other code may delete files that only the driver has ever used. */
  private static final String MODEL_OVERWRITE = ".FileSystemOverwrite.";

  /**
   * The methods that complete an output path with getUri and getWorkingDirectory, before any file
   * system sees it. The result would not tell "/data/out" from "file:///data/out", so these methods
   * get DEFAULT_SCHEME.
   */
  private static final String[] COMPLETE_OUTPUT = {
    "SparkHadoopWriterUtils$.createPathFromString",
    "mapred.FileOutputFormat.setOutputPath",
    "datasources.DataSource.createSink",
    MODEL_OVERWRITE
  };

  /** Marks a path that was typed without a scheme. Hadoop ignores the case of a scheme. */
  private static final String DEFAULT_SCHEME = "FILE";

  /** The methods of Hadoop's two APIs that pass an output path to makeQualified. */
  private static final String[] QUALIFY_OUTPUT = {
    "FileOutputFormat.setOutputPath",
    "FileOutputFormat.checkOutputSpecs",
    "FileOutputCommitter.<init>"
  };

  /** The file system that this one has replaced, which is Hive's in most builds of Spark. */
  private FileSystem original;

  /** Replaces the instance in Hadoop's cache. A property would also reach the executors. */
  static void install(Configuration conf, Class<? extends DriverFileSystem> type)
      throws IOException {
    if (conf.get("fs.file.impl") != null || conf.getBoolean("fs.file.impl.disable.cache", false)) {
      throw new IOException("the job has configured its own local file system");
    }
    FileSystem original = FileSystem.getLocal(conf);
    if (type.isInstance(original)) {
      return;
    }
    original.close(); // for a local file system, this only removes it from the cache
    Configuration own = new Configuration(conf);
    own.set("fs.file.impl", type.getName());
    FileSystem cached = FileSystem.getLocal(own);
    if (!type.isInstance(cached)) {
      throw new IOException("another thread is using the local file system");
    }
    ((DriverFileSystem) cached).original = original;
  }

  /** Stays in Hadoop's cache, because many programs close the shared instance after each use. */
  @Override
  public void close() {
    processDeleteOnExit();
  }

  @Override
  public URI getUri() {
    return isCompletingOutput() ? URI.create(DEFAULT_SCHEME + ":///") : super.getUri();
  }

  @Override
  public Path getWorkingDirectory() {
    Path directory = super.getWorkingDirectory();
    return isCompletingOutput()
        ? new Path(DEFAULT_SCHEME, null, directory.toUri().getPath())
        : directory;
  }

  private static boolean isCompletingOutput() {
    return LostConfiguration.affectsPaths() && Reflection.calledBy(COMPLETE_OUTPUT);
  }

  @Override
  public Path makeQualified(Path path) {
    if (LostConfiguration.affectsPaths() && Reflection.calledBy(QUALIFY_OUTPUT)) {
      checkOutput(path);
    }
    return super.makeQualified(path);
  }

  private static void checkOutput(Path path) {
    LostConfiguration.checkPath(asTyped(path.toString()), new Path(FsConstants.LOCAL_FS_URI));
  }

  /** Undoes the completion of an output path that was typed without a scheme. */
  static String asTyped(String path) {
    if (!path.startsWith(DEFAULT_SCHEME + ":")) {
      return path;
    }
    String absolute = path.substring(DEFAULT_SCHEME.length() + 1);
    String name = Project.nameOf(absolute);
    return name == null || name.isEmpty() ? absolute : name;
  }

  @Override
  public FileStatus[] globStatus(Path pattern) throws IOException {
    return original.globStatus(makeQualified(pattern)); // it lists more than the pattern matches
  }

  @Override
  public FileStatus[] globStatus(Path pattern, PathFilter filter) throws IOException {
    return original.globStatus(makeQualified(pattern), filter);
  }

  @Override
  public boolean rename(Path from, Path to) throws IOException {
    return original.rename(makeQualified(from), makeQualified(to));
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
    if (match.lookingAt() && !match.group(1).isEmpty()) {
      beforeWriting(match.group(1));
    }
  }

  /** Takes the absolute path of a dataset to which a writer is about to add files. */
  void beforeWriting(String dataset) throws IOException {
    SharedDisks.require(new Path("file", null, dataset));
  }

  @Override
  public boolean delete(Path path, boolean recursive) throws IOException {
    if (recursive && Reflection.calledBy(MODEL_OVERWRITE)) {
      checkOutput(path);
      SharedDisks.require(makeQualified(path));
    }
    return super.delete(path, recursive);
  }
}
