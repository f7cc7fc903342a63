package io.hearthd.spark.kerberos;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.security.Credentials;
import org.apache.hadoop.security.UserGroupInformation;
import org.apache.spark.SparkConf;

/** Finds out whether Spark got a token from each file system, because Spark only logs a failure. */
final class FileSystemTokens {
  private FileSystemTokens() {}

  /**
   * Reports whether one of the job's file systems is down, or issues a token that is not among
   * those obtained. Hadoop contacts only a file system without such a token, and that call blocks.
   */
  static boolean areMissing(Credentials obtained, SparkConf conf, Configuration hadoop) {
    Credentials all = new Credentials(obtained);
    try {
      List<FileSystem> fileSystems = new ArrayList<>();
      fileSystems.add(FileSystem.get(hadoop));
      for (String url : conf.get("spark.kerberos.access.hadoopFileSystems", "").split(",")) {
        if (!url.trim().isEmpty()) {
          fileSystems.add(new Path(url.trim()).getFileSystem(hadoop));
        }
      }
      for (FileSystem fileSystem : fileSystems) {
        fileSystem.addDelegationTokens(UserGroupInformation.getCurrentUser().getUserName(), all);
      }
    } catch (IOException | RuntimeException e) { // Spark has logged the same error
      return true;
    }
    return all.numberOfTokens() > obtained.numberOfTokens();
  }
}
