package io.hearthd.spark.allocation;

import io.hearthd.spark.internal.Reflection;
import java.lang.reflect.Method;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import java.util.Timer;
import java.util.concurrent.TimeUnit;
import org.apache.spark.SparkContext;
import org.apache.spark.scheduler.cluster.CoarseGrainedSchedulerBackend;
import scala.collection.immutable.$colon$colon;
import scala.collection.immutable.List;
import scala.collection.immutable.List$;
import scala.concurrent.Future;
import scala.util.Try;

/**
 * Tells the master what the scheduler must know about the application: whether a barrier stage runs
 * or waits, which paused executors are idle, and what each executor keeps.
 *
 * <p>A report is a request to kill executors with special IDs: see gateway.addReport. Each request
 * is a write to the Raft log, so it has only the changes. They are repeated until a master has
 * committed them.
 */
final class Reporter {
  private static final String PREFIX = "hearth-report";
  private static final long TICK_MS = 500L;

  /** How long the leader's view may lag behind a report before the report is repeated. */
  private static final long REPEAT_NANOS = TimeUnit.SECONDS.toNanos(3L);

  /** Further changes wait for the next request. */
  private static final int MAX_CHANGES = 200;

  /** The subject of a report is this, or an executor's ID. */
  private static final String BARRIER = "barrier";

  private final SparkContext context;
  private final Pauses pauses;
  private final Barriers barriers;
  private final Keeps keeps;
  private final Method kill =
      Reflection.method(CoarseGrainedSchedulerBackend.class, "doKillExecutors");

  /** The plugin's other timer is blocked while BarrierGate waits for executors. */
  private final Timer timer = new Timer("HearthReporter", true);

  /** The value that the leader has for each subject, or null if a failure has left that open. */
  private final Map<String, String> committed = new HashMap<>();

  // The request in flight and its response, or null.
  private Map<String, String> request;
  private Future<?> response;

  private long lastResponse = System.nanoTime();
  private boolean warned;

  /** Call it before the application registers, so that the listeners miss no executor. */
  Reporter(SparkContext context) {
    this.context = context;
    barriers = new Barriers(context);
    keeps = new Keeps(context);
    context.listenerBus().addToManagementQueue(barriers);
    context.listenerBus().addToManagementQueue(keeps);
    pauses = new Pauses(context);
  }

  void start() {
    Timers.repeat(timer, TICK_MS, this::tick);
    pauses.install();
  }

  void stop() {
    timer.cancel();
  }

  Pauses pauses() {
    return pauses;
  }

  private void tick() {
    try {
      pauses.enforce();
      Map<String, String> values = poll();
      if (response != null && response.isCompleted()) {
        recordResponse();
      }
      if (response == null) {
        send(changes(values));
      }
    } catch (Throwable e) { // it would end the timer
      if (!warned && !context.isStopped()) {
        warned = true;
        System.err.println("WARNING: Hearth: cannot report to the master: " + e);
      }
    }
  }

  /** Returns the current value of each subject. */
  private Map<String, String> poll() throws ReflectiveOperationException {
    Set<String> idle = pauses.idle();
    Map<String, String> kept = keeps.poll();
    for (String id : idle) {
      kept.putIfAbsent(id, ""); // it has not registered
    }
    Map<String, String> values = new HashMap<>();
    kept.forEach((id, value) -> values.put(id, idle.contains(id) + " " + value));
    values.put(BARRIER, barriers.isRunning() + " " + barriers.isWaiting());
    return values;
  }

  private Map<String, String> changes(Map<String, String> values) {
    committed.keySet().retainAll(values.keySet());
    // The leader forgets that an executor is idle when it ends the pause. If it pauses the executor
    // again immediately, the driver may see no change.
    if (System.nanoTime() - lastResponse > REPEAT_NANOS) {
      for (String id : pauses.misjudged()) {
        committed.put(id, null);
      }
    }
    Map<String, String> changes = new HashMap<>();
    for (String subject : values.keySet()) {
      String initial = subject.equals(BARRIER) ? "false false" : "false ";
      String value = values.get(subject);
      if (!value.equals(committed.getOrDefault(subject, initial)) && changes.size() < MAX_CHANGES) {
        changes.put(subject, value);
      }
    }
    return changes;
  }

  private void send(Map<String, String> changes) throws ReflectiveOperationException {
    if (changes.isEmpty()) {
      return;
    }
    List<String> ids = List$.MODULE$.empty();
    for (String subject : changes.keySet()) {
      ids = new $colon$colon<>(PREFIX + " " + subject + " " + changes.get(subject), ids);
    }
    response = (Future<?>) kill.invoke(context.schedulerBackend(), ids);
    request = changes;
  }

  private void recordResponse() {
    Try<?> result = response.value().get();
    boolean succeeded = result.isSuccess() && Boolean.TRUE.equals(result.get());
    request.forEach((subject, value) -> committed.put(subject, succeeded ? value : null));
    request = null;
    response = null;
    lastResponse = System.nanoTime();
  }
}
