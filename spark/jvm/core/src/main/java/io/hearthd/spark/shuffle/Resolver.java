package io.hearthd.spark.shuffle;

import java.io.File;
import java.io.IOException;
import java.nio.file.NoSuchFileException;
import java.util.Map;
import org.apache.spark.network.buffer.ManagedBuffer;
import org.apache.spark.network.shuffle.ExecutorDiskUtils;
import org.apache.spark.network.shuffle.ExternalShuffleBlockResolver;
import org.apache.spark.network.shuffle.checksum.Cause;
import org.apache.spark.network.shuffle.protocol.ExecutorShuffleInfo;
import org.apache.spark.network.util.TransportConf;

/** Replaces every method of Spark's resolver that touches a file for a client. */
final class Resolver extends ExternalShuffleBlockResolver {
  final Map<AppExecId, ExecutorShuffleInfo> registered;

  @SuppressWarnings("unchecked")
  Resolver(TransportConf conf, File database) throws Exception {
    super(conf, database);
    registered =
        (Map<AppExecId, ExecutorShuffleInfo>)
            ShuffleService.get(ExternalShuffleBlockResolver.class, "executors", this);
  }

  void forgetEndedApps() {
    for (AppExecId key : registered.keySet()) {
      String app = key.appId;
      if (!ShuffleService.grantFile(app).exists()) {
        applicationRemoved(app, false); // the worker deletes the files
      }
    }
  }

  @Override
  public void registerExecutor(String app, String executor, ExecutorShuffleInfo info) {
    ShuffleService.grant(app); // even if it names no directory
    for (String dir : info.localDirs) {
      new GrantedFile(app, dir);
    }
    super.registerExecutor(app, executor, info);
  }

  GrantedFile locate(String app, String executor, String name) {
    ExecutorShuffleInfo info = registered.get(new AppExecId(app, executor));
    if (info == null) {
      throw new IllegalStateException("executor " + executor + " of " + app + " is not registered");
    }
    return new GrantedFile(
        app, ExecutorDiskUtils.getFilePath(info.localDirs, info.subDirsPerLocalDir, name));
  }

  @Override
  public ManagedBuffer getBlockData(
      String app, String executor, int shuffle, long map, int reduce) {
    return getContinuousBlocksData(app, executor, shuffle, map, reduce, reduce + 1);
  }

  @Override
  public ManagedBuffer getContinuousBlocksData(
      String app, String executor, int shuffle, long map, int from, int to) {
    String name = "shuffle_" + shuffle + "_" + map + "_0";
    try {
      long[] range = locate(app, executor, name + ".index").readOffsets(from, to);
      return new Block(locate(app, executor, name + ".data"), range[0], range[1] - range[0]);
    } catch (IOException e) {
      throw new IllegalStateException("cannot read the index of " + name, e);
    }
  }

  @Override
  public ManagedBuffer getRddBlockData(String app, String executor, int rdd, int split) {
    GrantedFile file = locate(app, executor, "rdd_" + rdd + "_" + split);
    try {
      return new Block(file, 0, file.size());
    } catch (NoSuchFileException e) {
      return null; // as Spark does
    } catch (IOException e) {
      throw new IllegalStateException("cannot read " + file.path, e);
    }
  }

  @Override
  public int removeBlocks(String app, String executor, String[] names) {
    int removed = 0;
    for (String name : names) {
      try {
        locate(app, executor, name).delete();
        removed++;
      } catch (IOException e) {
        System.err.println("Cannot remove a block of " + app + ": " + e.getClass().getName());
      }
    }
    return removed;
  }

  /**
   * Spark's diagnosis opens files by name. It only adds a hint to the message of a failed fetch.
   */
  @Override
  public Cause diagnoseShuffleBlockCorruption(
      String app,
      String executor,
      int shuffle,
      long map,
      int reduce,
      long checksum,
      String algorithm) {
    return Cause.UNKNOWN_ISSUE;
  }
}
