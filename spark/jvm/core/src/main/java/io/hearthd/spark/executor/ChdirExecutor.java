package io.hearthd.spark.executor;

import io.hearthd.spark.Directories;
import java.io.File;
import org.apache.spark.SparkEnv;
import org.apache.spark.SparkFiles;
import org.apache.spark.executor.CoarseGrainedExecutorBackend;
import org.apache.spark.executor.CoarseGrainedExecutorBackend.Arguments;
import org.apache.spark.resource.ResourceProfile;
import org.apache.spark.rpc.RpcEnv;
import scala.Option;
import scala.runtime.AbstractFunction4;

/**
 * The main class of an executor whose working directory is the user's. Spark's own main class would
 * download the job's jars, files and archives into that directory, and delete what has their names.
 * Colleagues could then read the keys in those files, or replace a jar that the job runs. So this
 * class first names another directory for them, as Spark does for a driver. Spark has no public way
 * to do that.
 *
 * <p>A plugin would come too late, because Spark downloads before it loads plugins. If a release
 * lacks one of these methods, or ignores the setting, the executor exits before any download.
 */
public final class ChdirExecutor
    extends AbstractFunction4<
        RpcEnv, Arguments, SparkEnv, ResourceProfile, CoarseGrainedExecutorBackend> {
  private ChdirExecutor() {}

  /** The arguments are those of Spark's CoarseGrainedExecutorBackend. */
  public static void main(String[] args) {
    Arguments parsed =
        CoarseGrainedExecutorBackend.parseArguments(args, ChdirExecutor.class.getName());
    CoarseGrainedExecutorBackend.run(parsed, new ChdirExecutor());
    System.exit(0);
  }

  @Override
  public CoarseGrainedExecutorBackend apply(
      RpcEnv rpc, Arguments args, SparkEnv env, ResourceProfile profile) {
    // Spark deletes this directory at its exit, so it cannot be the one with the logs.
    File downloads = Directories.own(".hearth-downloads");
    downloads.mkdir();
    env.driverTmpDir_$eq(Option.apply(downloads.getPath()));
    if (!SparkFiles.getRootDirectory().equals(downloads.getPath())) {
      // The worker reports this line as the reason.
      System.err.println(
          "Error: this Spark release would download files into the directory of --chdir: upgrade"
              + " Hearth, or choose another release with --spark-version");
      System.exit(1);
    }
    return new CoarseGrainedExecutorBackend(
        rpc,
        args.driverUrl(),
        args.executorId(),
        args.bindAddress(),
        args.hostname(),
        args.cores(),
        env,
        args.resourcesFileOpt(),
        profile);
  }
}
