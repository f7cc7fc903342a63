package io.hearthd.spark.allocation;

import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.stream.Collectors;
import org.apache.spark.SparkContext;
import org.apache.spark.rpc.RpcEndpoint;
import org.apache.spark.rpc.RpcEnv;
import org.apache.spark.scheduler.ExecutorDecommissionInfo;
import org.apache.spark.scheduler.Pool;
import org.apache.spark.scheduler.Schedulable;
import org.apache.spark.scheduler.TaskInfo;
import org.apache.spark.scheduler.TaskSchedulerImpl;
import org.apache.spark.scheduler.TaskSetManager;
import org.apache.spark.scheduler.cluster.StandaloneSchedulerBackend;
import scala.Option;
import scala.PartialFunction;
import scala.collection.Iterator;
import scala.runtime.BoxedUnit;

/**
 * Pauses and decommissions executors as the master asks. A paused executor gets no new tasks.
 * Spark's decommissioning has that effect too, but it cannot be undone, and the executor then
 * refuses to store blocks. A running task that caches data or returns over 1 MiB fails at its end.
 *
 * <p>A paused executor is in the backend's executorsPendingLossReason, so Spark makes no offers for
 * it. Unlike executorsPendingToRemove, that set does not keep dynamic allocation or a heartbeat
 * timeout from killing the executor.
 *
 * <p>Each message replaces the previous one. It has a line for each executor that is paused or
 * leaving: see gateway.relay.instructions.
 */
final class Pauses implements RpcEndpoint {
  /** Spark sends the properties below spark.network to the masters: see model.PausesOption. */
  private static final String MARKER = "spark.network.hearth.pauses";

  private final SparkContext context;

  /** They are null until install. */
  private TaskSchedulerImpl scheduler;

  private StandaloneSchedulerBackend backend;

  /** The latest Instruction for each executor ID. */
  private Map<String, Instruction> instructions = new HashMap<>();

  /** The executors that this class, and not Spark, has put into executorsPendingLossReason. */
  private final Set<String> paused = new HashSet<>();

  /** Executors that never get tasks again, even if a new master starts their drain afresh. */
  private final Set<String> leaving = new HashSet<>();

  private final Set<String> decommissioned = new HashSet<>();

  /** The paused or leaving executors whose results have all arrived. */
  private final Set<String> idle = new HashSet<>();

  private static final class Instruction {
    final String action;
    final boolean leaderSeesIdle;
    final String reason;

    Instruction(String[] fields) {
      action = fields[1];
      leaderSeesIdle = Boolean.parseBoolean(fields[2]);
      reason = fields[3];
    }
  }

  /** Call it before the application registers. */
  Pauses(SparkContext context) {
    this.context = context;
    rpcEnv().setupEndpoint("HearthPauses", this);
    context.conf().set(MARKER, "true");
  }

  synchronized void install() {
    context.conf().remove(MARKER); // a context with a copy of these properties has no plugin
    scheduler = (TaskSchedulerImpl) context.taskScheduler();
    backend = (StandaloneSchedulerBackend) context.schedulerBackend();
    enforce();
  }

  @Override
  public RpcEnv rpcEnv() {
    return context.env().rpcEnv();
  }

  @Override
  public PartialFunction<Object, BoxedUnit> receive() {
    return new Receiver<>(String.class, this::instruct);
  }

  private synchronized void instruct(String message) {
    instructions = new HashMap<>();
    for (String line : message.split("\n")) {
      if (!line.isEmpty()) {
        String[] fields = line.split(" ", 4);
        instructions.put(fields[0], new Instruction(fields));
      }
    }
    enforce();
  }

  /** Carries out the instructions. Call it regularly, because tasks end and executors register. */
  synchronized void enforce() {
    Set<String> ids = new HashSet<>(instructions.keySet());
    ids.addAll(paused);
    ids.addAll(leaving);
    if (backend == null || ids.isEmpty()) {
      return;
    }
    // Spark takes both locks in this order to make offers, so no task starts in between.
    synchronized (scheduler) {
      synchronized (backend) {
        for (String id : ids) {
          enforce(id, instructions.get(id));
        }
      }
    }
  }

  private void enforce(String id, Instruction instruction) {
    String action = instruction == null ? "run" : instruction.action;
    if (action.equals("drain") || action.equals("decommission")) {
      leaving.add(id);
    } else if (instruction == null && !scheduler.isExecutorAlive(id)) {
      leaving.remove(id);
      decommissioned.remove(id);
    }
    if (action.equals("run") && !leaving.contains(id)) {
      idle.remove(id);
      if (resume(id)) {
        backend.reviveOffers();
      }
      return;
    }
    if (!decommissioned.contains(id)) {
      pause(id);
    }
    if (!idle.contains(id)
        && !scheduler.isExecutorBusy(id)
        && !awaitsResult(scheduler.rootPool(), id)) {
      idle.add(id);
    }
    boolean drained = action.equals("drain") && idle.contains(id);
    if (drained || action.equals("decommission")) {
      decommission(id, instruction.reason);
    }
  }

  private void pause(String id) {
    if (backend.executorsPendingLossReason().add(id)) {
      paused.add(id);
    }
  }

  /** Reports whether the executor was paused. */
  private boolean resume(String id) {
    return paused.remove(id) && backend.executorsPendingLossReason().remove(id);
  }

  /** Spark decommissions only an active executor: one that has registered and is not paused. */
  private void decommission(String id, String reason) {
    if (decommissioned.contains(id)) {
      return;
    }
    resume(id);
    if (!backend.isExecutorActive(id)) {
      pause(id);
      return;
    }
    backend.executorDecommissioned("app/" + id, decommissionInfo(reason));
    decommissioned.add(id);
  }

  /** It names no host, because Spark would forget the shuffle output of the whole host. */
  static ExecutorDecommissionInfo decommissionInfo(String reason) {
    return new ExecutorDecommissionInfo(reason, Option.empty());
  }

  /** An executor is no longer busy while the driver fetches a large result from its blocks. */
  private static boolean awaitsResult(Schedulable node, String id) {
    if (node instanceof Pool) {
      for (Schedulable child : ((Pool) node).schedulableQueue()) {
        if (awaitsResult(child, id)) {
          return true;
        }
      }
      return false;
    }
    Iterator<TaskInfo> tasks = ((TaskSetManager) node).taskInfos().valuesIterator();
    while (tasks.hasNext()) {
      TaskInfo task = tasks.next();
      if (!task.finished() && task.executorId().equals(id)) {
        return true;
      }
    }
    return false;
  }

  /** Reports whether an executor is finishing its tasks or migrating its blocks. */
  synchronized boolean hasLeaving() {
    return !leaving.isEmpty();
  }

  /** Returns the IDs of the executors that get no tasks, and whose results have all arrived. */
  synchronized Set<String> idle() {
    return new HashSet<>(idle);
  }

  /** Returns the IDs of the executors about whose idleness the leader is wrong. */
  synchronized Set<String> misjudged() {
    return instructions.keySet().stream()
        .filter(id -> instructions.get(id).leaderSeesIdle != idle.contains(id))
        .collect(Collectors.toSet());
  }
}
