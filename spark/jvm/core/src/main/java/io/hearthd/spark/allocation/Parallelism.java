package io.hearthd.spark.allocation;

import io.hearthd.spark.internal.Reflection;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.rpc.RpcEndpoint;
import org.apache.spark.rpc.RpcEnv;
import org.apache.spark.scheduler.cluster.CoarseGrainedSchedulerBackend;
import scala.PartialFunction;
import scala.runtime.BoxedUnit;

/**
 * Makes Spark's default parallelism follow the cores that the application may get, instead of those
 * that it has. The master sends that number to this endpoint, and again whenever it changes.
 *
 * <p>Setting spark.default.parallelism would not do. That property also replaces the number of
 * partitions that reduceByKey and the like inherit from their input, so a shuffle of 10,000
 * partitions would shrink to a few huge ones.
 */
final class Parallelism implements RpcEndpoint {
  static final String PROPERTY = "spark.default.parallelism";

  /**
   * The most partitions of data whose size Spark does not consider, as in parallelize, range and
   * createDataFrame. Each costs a task even if it is empty, and a file if it is not.
   */
  static final int MAX_BLIND_PARTITIONS = 96;

  /** These split files and merge shuffle partitions, and make few partitions of little data. */
  static final String[] SIZE_AWARE = {
    "org.apache.spark.sql.execution.datasources.FilePartition$",
    "org.apache.spark.input.StreamFileInputFormat",
    "org.apache.spark.sql.execution.adaptive.CoalesceShufflePartitions",
  };

  /** Spark sends the properties below spark.network to the masters: see jvm.ParallelismProperty. */
  private static final String MARKER = "spark.network.hearth.parallelism";

  /** The first count follows the response to the registration. Spark's own master sends none. */
  private static final long FIRST_COUNT_SECONDS = 5L;

  private final SparkContext context;
  private final CountDownLatch counted = new CountDownLatch(1);

  /** The cores of all the executors that the master could grant. */
  private volatile int attainableCores;

  /** Call it before the application registers. */
  Parallelism(SparkContext context) {
    this.context = context;
    rpcEnv().setupEndpoint("HearthParallelism", this);
    context.conf().set(MARKER, "true");
  }

  void install() throws InterruptedException {
    context.conf().remove(MARKER); // a context with a copy of these properties has no plugin
    counted.await(FIRST_COUNT_SECONDS, TimeUnit.SECONDS);
    SparkConf view = new BackendConf(this, context.conf());
    Reflection.set(context.schedulerBackend(), CoarseGrainedSchedulerBackend.class, "conf", view);
  }

  @Override
  public RpcEnv rpcEnv() {
    return context.env().rpcEnv();
  }

  @Override
  public PartialFunction<Object, BoxedUnit> receive() {
    return new Receiver<>(Integer.class, this::setAttainableCores);
  }

  private void setAttainableCores(int cores) {
    attainableCores = cores;
    counted.countDown();
  }

  /** Returns the cores that the application may get, within its own limit on executors. */
  int cores() {
    SparkConf conf = context.conf();
    long executors = conf.getInt("spark.dynamicAllocation.maxExecutors", Integer.MAX_VALUE);
    long limit = executors * Cores.perExecutor(context);
    return (int) Math.min(attainableCores, limit);
  }

  /** Returns the default parallelism for the calling thread's purpose. */
  private int partitions() {
    int cores = cores();
    if (cores <= MAX_BLIND_PARTITIONS || Reflection.calledBy(SIZE_AWARE)) {
      return cores;
    }
    return MAX_BLIND_PARTITIONS;
  }

  /** The scheduler backend's view of the properties, in which only one default differs. */
  private static final class BackendConf extends SparkConf {
    private final Parallelism parallelism;

    BackendConf(Parallelism parallelism, SparkConf original) {
      super(false);
      this.parallelism = parallelism;
      Reflection.shareProperties(this, original);
    }

    /** For PROPERTY, the backend passes the cores of the registered executors as the default. */
    @Override
    public int getInt(String key, int fallback) {
      String value = get(key, null);
      if (value != null) {
        return Integer.parseInt(value.trim());
      }
      return key.equals(PROPERTY) ? Math.max(fallback, parallelism.partitions()) : fallback;
    }
  }
}
