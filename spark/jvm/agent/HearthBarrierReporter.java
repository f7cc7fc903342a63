import java.lang.reflect.Method;
import java.util.HashSet;
import java.util.Set;
import java.util.Timer;
import java.util.TimerTask;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.spark.SparkContext;
import org.apache.spark.scheduler.*;
import org.apache.spark.scheduler.cluster.CoarseGrainedSchedulerBackend;
import org.apache.spark.storage.RDDInfo;
import scala.collection.Iterator;
import scala.collection.immutable.$colon$colon;
import scala.collection.immutable.Nil$;
import scala.concurrent.Future;
import scala.util.Try;

/**
 * Tells the master whether the tasks of a barrier stage are running, so that preemption can spare
 * them. Spark does not retry a barrier stage that computes a job's result.
 *
 * <p>A report is a request to kill an executor with a special ID: see gateway.barrierStarted. It is
 * repeated until a master has committed it.
 */
class HearthBarrierReporter extends SparkListener {
  private static final long TICK_MS = 500L;

  private final Object backend;
  private final Method kill;

  /** The IDs of the submitted barrier stages. Only the listener's thread uses it. */
  private final Set submitted = new HashSet();

  /** Those whose tasks have started. A stage that waits for slots has nothing to lose. */
  private final Set running = ConcurrentHashMap.newKeySet();

  // The latest report and its response, which is null before the first. Only the timer uses them.
  private boolean reported;
  private Future response;

  private HearthBarrierReporter(Object backend) {
    this.backend = backend;
    this.kill = HearthReflection.method(CoarseGrainedSchedulerBackend.class, "doKillExecutors");
  }

  static void install(SparkContext context, Timer timer) {
    final HearthBarrierReporter reporter = new HearthBarrierReporter(context.schedulerBackend());
    context.listenerBus().addToManagementQueue(reporter);
    TimerTask tick =
        new TimerTask() {
          public void run() {
            reporter.tick();
          }
        };
    timer.schedule(tick, TICK_MS, TICK_MS);
  }

  public void onStageSubmitted(SparkListenerStageSubmitted event) {
    Object rdds = HearthReflection.call(event.stageInfo(), "rddInfos");
    Iterator lastFirst = (Iterator) HearthReflection.call(rdds, "iterator");
    if (((RDDInfo) lastFirst.next()).isBarrier()) { // an RDD inherits it within its stage
      submitted.add(Integer.valueOf(event.stageInfo().stageId()));
    }
  }

  public void onTaskStart(SparkListenerTaskStart event) {
    Integer stage = Integer.valueOf(event.stageId());
    if (submitted.contains(stage)) {
      running.add(stage);
    }
  }

  public void onStageCompleted(SparkListenerStageCompleted event) {
    Integer stage = Integer.valueOf(event.stageInfo().stageId());
    submitted.remove(stage);
    running.remove(stage);
  }

  void tick() {
    if (response != null && !response.isCompleted()) {
      return;
    }
    boolean inBarrier = !running.isEmpty();
    if (inBarrier == reported && !reportFailed()) {
      return;
    }
    String id = inBarrier ? "hearth-barrier-started" : "hearth-barrier-ended";
    try {
      response = (Future) kill.invoke(backend, new Object[] {new $colon$colon(id, Nil$.MODULE$)});
      reported = inBarrier;
    } catch (Throwable e) { // it would end the timer
      System.err.println("WARNING: Hearth: cannot report a barrier stage to the master: " + e);
    }
  }

  private boolean reportFailed() {
    if (response == null) {
      return false;
    }
    Try result = (Try) response.value().get();
    return result.isFailure() || !Boolean.TRUE.equals(result.get());
  }
}
