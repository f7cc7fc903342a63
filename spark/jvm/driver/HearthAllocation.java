import java.lang.reflect.Field;
import java.util.Collections;
import java.util.HashMap;
import java.util.Map;
import java.util.Timer;
import java.util.TimerTask;
import org.apache.spark.ExecutorAllocationClient;
import org.apache.spark.ExecutorAllocationManager;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.api.plugin.*;
import org.apache.spark.internal.config.ConfigEntry;
import org.apache.spark.scheduler.*;
import org.apache.spark.scheduler.dynalloc.ExecutorMonitor;
import org.apache.spark.storage.BlockManagerId;
import org.apache.spark.storage.BlockManagerId$;
import org.apache.spark.storage.BlockUpdatedInfo;
import org.apache.spark.storage.RDDBlockId;
import org.apache.spark.storage.StorageLevel;
import scala.Option;

/**
 * Makes dynamic allocation safe as a default: barrier stages run, and executors that hold the state
 * of a stream stay.
 */
public class HearthAllocation implements SparkPlugin, DriverPlugin {
  private static final String NAME = "HearthAllocation";
  private static final String PLUGINS = "spark.plugins.defaultList";
  private static final String CHECK = "spark.scheduler.barrier.maxConcurrentTasksCheck.";

  private SparkContext context;
  private Timer timer;

  /** Adds the plugin to the submitted properties. */
  public static void install(SparkConf submitted) {
    submitted.set(PLUGINS, NAME + "," + submitted.get(PLUGINS, ""));
  }

  public DriverPlugin driverPlugin() {
    return this;
  }

  public ExecutorPlugin executorPlugin() {
    return null;
  }

  /** Spark calls this before it creates its schedulers. */
  public Map init(SparkContext context, PluginContext unused) {
    this.context = context;
    SparkConf conf = context.conf();
    // Executors do not have this class.
    conf.set(PLUGINS, conf.get(PLUGINS).replace(NAME + ",", ""));
    if (conf.get(PLUGINS).isEmpty()) {
      conf.remove(PLUGINS);
    }
    if (!conf.contains(CHECK + "interval") && !conf.contains(CHECK + "maxFailures")) {
      // Spark's ten minutes of waiting for slots, in shorter steps than its 15 s.
      conf.set(CHECK + "interval", "2s").set(CHECK + "maxFailures", "300");
    }
    return Collections.emptyMap();
  }

  /** Spark calls this last in the constructor of SparkContext, and so before the first job. */
  public void registerMetrics(String app, PluginContext unused) {
    if (context.executorAllocationManager().isEmpty()) {
      return; // the program has turned dynamic allocation off
    }
    timer = new Timer("hearth-barrier", true);
    try {
      ExecutorAllocationManager manager =
          (ExecutorAllocationManager) context.executorAllocationManager().get();
      context.listenerBus().addToManagementQueue(new StateKeeper(manager.executorMonitor()));
      BarrierGate.install(context, timer);
    } catch (Throwable e) { // also a LinkageError, in a release that has changed these classes
      System.err.println(
          "WARNING: Hearth: barrier stages need spark.dynamicAllocation.enabled=false: " + e);
    }
  }

  public void shutdown() {
    if (timer != null) {
      timer.cancel();
    }
  }

  /**
   * Spark refuses a barrier stage with dynamic allocation, because nothing would request its
   * executors. This class tells that one check that dynamic allocation is off, and requests them.
   */
  public static class BarrierGate extends SparkConf {
    static final String ENABLED = "spark.dynamicAllocation.enabled";

    /** Longer than Spark takes to count the slots after its check. */
    static final long COUNT_MS = 500L;

    final SparkContext context;
    final Timer timer;
    final SparkConf original;

    BarrierGate(SparkContext context, Timer timer) {
      super(false);
      this.context = context;
      this.timer = timer;
      this.original = context.conf();
    }

    /**
     * Replaces the context's SparkConf. The two share their properties, because Spark keeps the
     * original too.
     */
    static void install(SparkContext context, Timer timer) throws Exception {
      Field settings = SparkConf.class.getDeclaredField("settings");
      Field conf = SparkContext.class.getDeclaredField("_conf");
      settings.setAccessible(true);
      conf.setAccessible(true);
      BarrierGate gate = new BarrierGate(context, timer);
      settings.set(gate, settings.get(gate.original));
      conf.set(context, gate);
    }

    /** The check of newer releases reads the property here. */
    public Object get(ConfigEntry entry) {
      if (!entry.key().equals(ENABLED) || !calledByBarrierCheck()) {
        return original.get(entry);
      }
      timer.schedule(new Growth(context), COUNT_MS);
      return Boolean.FALSE;
    }

    /** The check of older releases, such as 3.5, reads it from a copy. */
    public SparkConf clone() {
      SparkConf copy = (SparkConf) original.clone();
      if (!calledByBarrierCheck()) {
        return copy;
      }
      timer.schedule(new Growth(context), COUNT_MS);
      return copy.set(ENABLED, "false");
    }

    /** A task may capture the SparkConf, and executors do not have this class. */
    Object writeReplace() {
      return original;
    }

    static boolean calledByBarrierCheck() {
      for (StackTraceElement frame : new Throwable().getStackTrace()) {
        if (frame.getMethodName().equals("checkBarrierStageWithDynamicAllocation")) {
          return true;
        }
      }
      return false;
    }
  }

  /**
   * Doubles the executors while a barrier stage has too few slots, because Spark reveals its size
   * only in a log message. They are idle until the last one has started, so dynamic allocation's
   * minimum rises for that long.
   */
  static class Growth extends TimerTask {
    final SparkContext context;

    Growth(SparkContext context) {
      this.context = context;
    }

    public void run() {
      try {
        int least = context.conf().getInt("spark.dynamicAllocation.minExecutors", 0);
        int most = context.conf().getInt("spark.dynamicAllocation.maxExecutors", Integer.MAX_VALUE);
        if (context.dagScheduler().barrierJobIdToNumTasksCheckFailures().isEmpty()) {
          setMinimum(least);
          return;
        }
        Object executors = ((ExecutorAllocationClient) context.schedulerBackend()).getExecutorIds();
        int doubled = Math.max(2 * ((scala.collection.Seq) executors).length(), 1);
        int total = Math.min(Math.max(doubled, least), most);
        setMinimum(total);
        context.requestTotalExecutors(total, 0, scala.collection.immutable.Map$.MODULE$.empty());
      } catch (Throwable e) { // it would end the timer; Spark's next check tries again
        System.err.println("WARNING: Hearth: cannot request executors for a barrier stage: " + e);
      }
    }

    void setMinimum(int executors) throws Exception {
      Object manager = context.executorAllocationManager().get();
      Field minimum = ExecutorAllocationManager.class.getDeclaredField("minNumExecutors");
      minimum.setAccessible(true);
      synchronized (manager) {
        minimum.setInt(manager, executors);
      }
    }
  }

  /**
   * Dynamic allocation would release an executor that waits over a minute for the next batch, and
   * its successor would have to load the state from the checkpoint. But it keeps executors with
   * cached blocks. So this listener reports one for each executor that ran a query's latest
   * stateful stage, until the query terminates.
   *
   * <p>It shares the thread of Spark's management queue with the monitor.
   */
  static class StateKeeper extends SparkListener {
    final ExecutorMonitor monitor;

    /** The query ID of each running stateful stage. */
    final Map queryOfStage = new HashMap();

    /** The latest completed stateful stage of each query. */
    final Map stageOfQuery = new HashMap();

    StateKeeper(ExecutorMonitor monitor) {
      this.monitor = monitor;
    }

    public void onStageSubmitted(SparkListenerStageSubmitted event) {
      String query =
          event.properties() == null
              ? null
              : event.properties().getProperty("sql.streaming.queryId");
      if (query != null
          && String.valueOf((Object) event.stageInfo().rddInfos()).contains("StateStore")) {
        queryOfStage.put(Integer.valueOf(event.stageInfo().stageId()), query);
      }
    }

    public void onTaskEnd(SparkListenerTaskEnd event) {
      if (!queryOfStage.containsKey(Integer.valueOf(event.stageId()))) {
        return;
      }
      TaskInfo task = event.taskInfo();
      BlockManagerId executor =
          BlockManagerId$.MODULE$.apply(task.executorId(), task.host(), 1, Option.empty());
      RDDBlockId block = new RDDBlockId(rddOf(event.stageId()), 0);
      BlockUpdatedInfo cached =
          new BlockUpdatedInfo(executor, block, StorageLevel.MEMORY_ONLY(), 0L, 0L);
      monitor.onBlockUpdated(new SparkListenerBlockUpdated(cached));
    }

    public void onStageCompleted(SparkListenerStageCompleted event) {
      Integer stage = Integer.valueOf(event.stageInfo().stageId());
      Object query = queryOfStage.remove(stage);
      if (query == null) {
        return;
      }
      Object previous = stageOfQuery.put(query, stage);
      if (!stage.equals(previous)) { // a retried stage completes twice
        release(previous);
      }
    }

    public void onOtherEvent(SparkListenerEvent event) {
      Object any = event; // Spark SQL may not be on the class path
      if (!any.getClass().getName().endsWith("StreamingQueryListener$QueryTerminatedEvent")) {
        return;
      }
      try {
        String query =
            String.valueOf(any.getClass().getMethod("id", new Class[0]).invoke(any, new Object[0]));
        release(stageOfQuery.remove(query));
        queryOfStage.values().removeAll(Collections.singleton(query));
      } catch (ReflectiveOperationException e) {
        System.err.println(
            "WARNING: Hearth: the executors of a terminated stream are not released: " + e);
      }
    }

    void release(Object stage) {
      if (stage != null) {
        monitor.onUnpersistRDD(new SparkListenerUnpersistRDD(rddOf(((Integer) stage).intValue())));
      }
    }

    /** Returns an ID that no real RDD has. */
    static int rddOf(int stage) {
      return -1 - stage;
    }
  }
}
