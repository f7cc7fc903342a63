package io.hearthd.spark.allocation;

import io.hearthd.spark.internal.Reflection;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.SparkEnv;
import org.apache.spark.TaskState;
import org.apache.spark.rpc.RpcEndpoint;
import org.apache.spark.rpc.RpcEndpointRef;
import org.apache.spark.rpc.netty.NettyRpcEnv;
import org.apache.spark.scheduler.DAGScheduler;
import org.apache.spark.scheduler.ExecutorDecommissionInfo;
import org.apache.spark.scheduler.LiveListenerBus;
import org.apache.spark.scheduler.Pool;
import org.apache.spark.scheduler.SchedulingMode;
import org.apache.spark.scheduler.SparkListenerBlockUpdated;
import org.apache.spark.scheduler.SparkListenerExecutorAdded;
import org.apache.spark.scheduler.SparkListenerExecutorRemoved;
import org.apache.spark.scheduler.SparkListenerInterface;
import org.apache.spark.scheduler.StageInfo;
import org.apache.spark.scheduler.TaskInfo;
import org.apache.spark.scheduler.TaskLocality;
import org.apache.spark.scheduler.TaskSchedulerImpl;
import org.apache.spark.scheduler.TaskSetManager;
import org.apache.spark.scheduler.cluster.ExecutorInfo;
import org.apache.spark.scheduler.cluster.StandaloneSchedulerBackend;
import org.apache.spark.storage.BlockId;
import org.apache.spark.storage.BlockManagerId;
import org.apache.spark.storage.BlockUpdatedInfo;
import org.apache.spark.storage.RDDInfo;
import org.apache.spark.storage.StorageLevel;
import org.objenesis.ObjenesisHelper;
import scala.Option;
import scala.collection.JavaConverters;
import scala.collection.Seq;
import scala.concurrent.Future;
import scala.concurrent.Promise;

/**
 * The parts of a driver that Pauses, Keeps and Reporter use, without threads or sockets. Spark has
 * no interfaces for them, so each is a subclass or an instance whose constructor never runs. The
 * tests are in this module because the listeners need a shim.
 */
final class FakeSpark {
  /** The size of executor that the application asks for. */
  static final int FULL_CORES = 4;

  final SparkConf conf = new SparkConf(false).set("spark.executor.cores", "" + FULL_CORES);
  final Context context = ObjenesisHelper.newInstance(Context.class);
  final List<SparkListenerInterface> listeners = new ArrayList<>();

  /** The backend's executorsPendingLossReason. */
  final scala.collection.mutable.HashSet<String> pendingLoss =
      new scala.collection.mutable.HashSet<>();

  /** Each call of executorDecommissioned, as "ID: reason". */
  final List<String> decommissions = new ArrayList<>();

  /** The IDs in each request to kill executors, and the response to the last request. */
  final List<Set<String>> requests = new ArrayList<>();

  Promise<Object> response;
  int revivals;

  private final Set<String> registered = new HashSet<>();
  private final Set<String> decommissioning = new HashSet<>();
  private final Set<String> busy = new HashSet<>();
  private final Map<String, TaskInfo> lastTask = new HashMap<>();
  private final Map<String, RpcEndpoint> endpoints = new HashMap<>();
  private final Pool rootPool = new Pool("", SchedulingMode.FAIR(), 0, 0);
  private final Pool defaultPool = new Pool("default", SchedulingMode.FIFO(), 0, 1);

  private final Scheduler scheduler = ObjenesisHelper.newInstance(Scheduler.class);
  private final Backend backend = ObjenesisHelper.newInstance(Backend.class);
  private final Bus bus = ObjenesisHelper.newInstance(Bus.class);
  private final SparkEnv env = ObjenesisHelper.newInstance(SparkEnv.class);
  private final DAGScheduler dagScheduler = ObjenesisHelper.newInstance(DAGScheduler.class);

  FakeSpark() {
    Rpc rpc = ObjenesisHelper.newInstance(Rpc.class);
    context.spark = this;
    scheduler.spark = this;
    backend.spark = this;
    bus.spark = this;
    rpc.spark = this;
    Reflection.set(env, SparkEnv.class, "rpcEnv", rpc);
    Reflection.set(
        dagScheduler,
        DAGScheduler.class,
        "barrierJobIdToNumTasksCheckFailures",
        new ConcurrentHashMap<>());
    rootPool.schedulableQueue().add(defaultPool);
  }

  /** Delivers a message from the master, with a line for each instruction. */
  void instruct(String... lines) {
    endpoints.get("HearthPauses").receive().apply(String.join("\n", lines));
  }

  void addExecutor(String id, int cores) {
    registered.add(id);
    ExecutorInfo info = new ExecutorInfo("host", cores, null);
    listeners.forEach(l -> l.onExecutorAdded(new SparkListenerExecutorAdded(0L, id, info)));
  }

  void removeExecutor(String id) {
    registered.remove(id);
    pendingLoss.remove(id);
    listeners.forEach(l -> l.onExecutorRemoved(new SparkListenerExecutorRemoved(0L, id, "lost")));
  }

  /** Stores a block on an executor, or drops it with StorageLevel.NONE. */
  void updateBlock(String executor, BlockId block, StorageLevel level) {
    BlockManagerId manager = BlockManagerId.apply(executor, "host", 1, Option.empty());
    BlockUpdatedInfo info = new BlockUpdatedInfo(manager, block, level, 1L, 0L);
    listeners.forEach(l -> l.onBlockUpdated(new SparkListenerBlockUpdated(info)));
  }

  /** Reports whether Spark would offer tasks to an executor. */
  boolean getsTasks(String id) {
    return registered.contains(id) && !pendingLoss.contains(id) && !decommissioning.contains(id);
  }

  void startTask(String executor) {
    TaskInfo task = task(executor);
    scala.collection.mutable.HashMap<Object, TaskInfo> infos =
        new scala.collection.mutable.HashMap<>();
    infos.put(task.taskId(), task);
    TaskSetManager manager = ObjenesisHelper.newInstance(TaskSetManager.class);
    Reflection.set(manager, TaskSetManager.class, "taskInfos", infos);
    defaultPool.schedulableQueue().add(manager);
    lastTask.put(executor, task);
    busy.add(executor);
  }

  /** Ends an executor's task, whose result the driver has yet to fetch. */
  void endTask(String executor) {
    busy.remove(executor);
  }

  void fetchResult(String executor) {
    lastTask.get(executor).markFinished(TaskState.FINISHED(), 1L);
  }

  static TaskInfo task(String executor) {
    return new TaskInfo(0L, 0, 0, 0, 0L, executor, "host", TaskLocality.ANY(), false);
  }

  /** Returns a stage that writes a shuffle, or a result stage if shuffle is null. */
  static StageInfo stage(int id, Integer shuffle, boolean isBarrier) {
    RDDInfo rdd =
        new RDDInfo(id, "rdd", 1, StorageLevel.NONE(), isBarrier, seq(), "", Option.empty(), null);
    Option<Object> shuffleId = Option.apply(shuffle);
    return new StageInfo(
        id, 0, "stage", 1, seq(rdd), seq(), "", null, seq(), shuffleId, 0, false, 0);
  }

  @SafeVarargs
  static <T> Seq<T> seq(T... elements) {
    return JavaConverters.asScalaBuffer(Arrays.asList(elements));
  }

  /** Moves a reading of System.nanoTime in a private field into the past, as if time had passed. */
  static void age(Object owner, String field, long seconds) {
    long reading = (Long) Reflection.get(owner, owner.getClass(), field);
    Reflection.set(owner, owner.getClass(), field, reading - seconds * 1_000_000_000L);
  }

  static final class Context extends SparkContext {
    FakeSpark spark;

    @Override
    public SparkConf conf() {
      return spark.conf;
    }

    @Override
    public SparkEnv env() {
      return spark.env;
    }

    @Override
    public TaskSchedulerImpl taskScheduler() {
      return spark.scheduler;
    }

    @Override
    public StandaloneSchedulerBackend schedulerBackend() {
      return spark.backend;
    }

    @Override
    public DAGScheduler dagScheduler() {
      return spark.dagScheduler;
    }

    @Override
    public LiveListenerBus listenerBus() {
      return spark.bus;
    }

    @Override
    public boolean isStopped() {
      return false;
    }
  }

  static final class Scheduler extends TaskSchedulerImpl {
    FakeSpark spark;

    Scheduler() {
      super(null);
    }

    @Override
    public boolean isExecutorAlive(String id) {
      return spark.registered.contains(id);
    }

    @Override
    public boolean isExecutorBusy(String id) {
      return spark.busy.contains(id);
    }

    @Override
    public Pool rootPool() {
      return spark.rootPool;
    }
  }

  static final class Backend extends StandaloneSchedulerBackend {
    FakeSpark spark;

    Backend() {
      super(null, null, null);
    }

    @Override
    public scala.collection.mutable.HashSet<String> executorsPendingLossReason() {
      return spark.pendingLoss;
    }

    @Override
    public boolean isExecutorActive(String id) {
      return spark.getsTasks(id);
    }

    @Override
    public void reviveOffers() {
      spark.revivals++;
    }

    /** Like Spark, it ignores an executor that is not active. */
    @Override
    public void executorDecommissioned(String fullId, ExecutorDecommissionInfo info) {
      String id = fullId.split("/")[1];
      if (isExecutorActive(id)) {
        spark.decommissioning.add(id);
        spark.decommissions.add(id + ": " + info.message());
      }
    }

    @Override
    public Future<Object> doKillExecutors(Seq<String> ids) {
      spark.requests.add(new TreeSet<>(JavaConverters.seqAsJavaList(ids)));
      spark.response = Promise.apply();
      return spark.response.future();
    }
  }

  static final class Bus extends LiveListenerBus {
    FakeSpark spark;

    Bus() {
      super(null);
    }

    @Override
    public void addToManagementQueue(SparkListenerInterface listener) {
      spark.listeners.add(listener);
    }
  }

  static final class Rpc extends NettyRpcEnv {
    FakeSpark spark;

    Rpc() {
      super(null, null, null, null, 0);
    }

    @Override
    public RpcEndpointRef setupEndpoint(String name, RpcEndpoint endpoint) {
      spark.endpoints.put(name, endpoint);
      return null;
    }
  }
}
