package io.hearthd.spark.files;

import io.hearthd.spark.Directories;
import io.hearthd.spark.internal.Reflection;
import java.io.File;
import java.io.IOException;
import java.io.InterruptedIOException;
import org.apache.spark.SparkEnv;
import org.apache.spark.api.plugin.PluginContext;
import org.apache.spark.rpc.IsolatedRpcEndpoint;
import org.apache.spark.rpc.RpcCallContext;
import org.apache.spark.rpc.RpcEndpointRef;
import org.apache.spark.rpc.RpcEnv;
import scala.PartialFunction;
import scala.runtime.AbstractPartialFunction;
import scala.runtime.BoxedUnit;

/**
 * The executor's half of the rule in SharedDisks. It responds to the driver's checks, and refuses
 * to create a file through Hadoop where the driver would not find it. That covers the formats whose
 * writes the driver does not recognize in advance.
 */
final class ExecutorDisks implements IsolatedRpcEndpoint {
  private final PluginContext driver;
  private final boolean clusterMode;
  private final boolean seesDriver;

  /** Starts the path of a stream's checkpoint that the program has not named. */
  private final String temporaryCheckpoint;

  /** This executor's temporary directories, in which tasks may stage files. */
  private final Trees own = new Trees(Integer.MAX_VALUE);

  /** The directories that this executor and its driver are known to share. */
  private final Trees shared = new Trees(SharedDisks.MAX_DATASETS);

  /** The datasets that the driver had accepted before this executor started, until first used. */
  private final Trees unchecked = new Trees(Integer.MAX_VALUE);

  /** Those of them that this executor does not see. */
  private final Trees forwarded = new Trees(Integer.MAX_VALUE);

  /** sharedDir is the directory of a cluster-mode driver if this executor sees it, or null. */
  ExecutorDisks(PluginContext driver, boolean clusterMode, String driverTemp, String sharedDir) {
    this.driver = driver;
    this.clusterMode = clusterMode;
    temporaryCheckpoint = driverTemp + SharedDisks.TEMPORARY_CHECKPOINT;
    seesDriver = sharedDir != null;
    own.add(new File(System.getProperty("java.io.tmpdir")).getAbsolutePath());
    own.add(SharedDisks.tempDir());
    for (String directory : String.valueOf(System.getenv("SPARK_EXECUTOR_DIRS")).split(":")) {
      own.add(new File(directory).getPath());
    }
    if (sharedDir != null) {
      own.add(sharedDir);
    }
  }

  /** Makes this executor known to its driver. It must precede the first task. */
  void join() throws IOException {
    RpcEndpointRef self = rpcEnv().setupEndpoint("HearthDisks", this);
    String host = SparkEnv.get().blockManager().blockManagerId().host();
    for (String dataset : (String[]) ask("join", driver.executorID(), host, self)) {
      unchecked.add(dataset);
    }
  }

  @Override
  public RpcEnv rpcEnv() {
    return SparkEnv.get().rpcEnv();
  }

  /** The endpoint has its own thread, because a network file system may hang. */
  @Override
  public int threadCount() {
    return 1;
  }

  /** The message is the path of a Marker. */
  @Override
  public PartialFunction<Object, BoxedUnit> receiveAndReply(RpcCallContext call) {
    return new Responder(call);
  }

  private final class Responder extends AbstractPartialFunction<Object, BoxedUnit> {
    private final RpcCallContext call;

    Responder(RpcCallContext call) {
      this.call = call;
    }

    @Override
    public boolean isDefinedAt(Object message) {
      return message instanceof String;
    }

    @Override
    public BoxedUnit apply(Object marker) {
      call.reply(Marker.isVisible((String) marker));
      return BoxedUnit.UNIT;
    }
  }

  /** Reports whether an absolute path must be reached through the driver. */
  boolean isForwarded(String path) throws IOException {
    if (clusterMode && !seesDriver && path.startsWith(temporaryCheckpoint)) {
      return true; // the stream's state
    }
    String dataset = unchecked.rootOf(path);
    if (dataset != null) {
      if (!isShared(new File(dataset))) {
        forwarded.add(dataset);
      }
      unchecked.remove(dataset);
    }
    return forwarded.contains(path);
  }

  /** Fails if the driver would not find a new file. The path is absolute and not forwarded. */
  void requireShared(String path) throws IOException {
    if (own.contains(path) || shared.contains(path) || path.startsWith(temporaryCheckpoint)) {
      return;
    }
    // Each job's output is collected in one directory, so one check serves all of its tasks.
    String[] parts = path.split("/_temporary/", 2);
    boolean isCommittedByDriver = parts.length == 2;
    File directory = isCommittedByDriver ? new File(parts[0]) : new File(path).getParentFile();
    boolean isAllowed;
    if (Names.relative(Directories.PROJECT, path) != null) {
      isAllowed = !isCommittedByDriver; // the driver resolves a relative path in its own directory
    } else if (!new File(path).getParentFile().canWrite()) {
      isAllowed = true; // Hadoop is about to report the permissions, which says more
    } else {
      File probed = directory.canWrite() ? directory : new File(path).getParentFile();
      isAllowed = isCopyingToLocal() || isShared(probed);
    }
    if (!isAllowed) {
      boolean offersRelative = clusterMode && !Directories.hasChdir();
      throw new IOException(
          SharedDisks.refusal(directory.getPath(), "this executor", offersRelative));
    }
  }

  /**
   * Reports whether Hadoop's copyToLocalFile is running, whose target is this host's disk by
   * definition. Nothing but the stack tells its calls of the local file system from any others.
   */
  static boolean isCopyingToLocal() {
    return Reflection.calledBy(".copyToLocalFile");
  }

  private boolean isShared(File directory) throws IOException {
    Marker marker;
    try {
      marker = new Marker(directory);
    } catch (IOException e) { // this executor could not write there in any case
      return false;
    }
    try (Marker created = marker) {
      if (!Boolean.TRUE.equals(ask("sees", created.file.getPath()))) {
        return false;
      }
    }
    shared.add(directory.getPath());
    return true;
  }

  private Object ask(Object... request) throws IOException {
    try {
      return driver.ask(request);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted while waiting for the driver");
    } catch (Exception e) {
      throw new IOException("cannot ask the driver which disks it shares with this executor", e);
    }
  }
}
