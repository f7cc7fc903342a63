package io.hearthd.spark.connect;

import io.hearthd.spark.internal.Reflection;
import java.lang.reflect.Field;
import org.apache.spark.JobArtifactSet$;
import org.apache.spark.JobArtifactState;
import org.apache.spark.sql.SparkSession;
import org.apache.spark.sql.artifact.ArtifactManager;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import scala.Option;
import scala.runtime.AbstractFunction1;
import scala.runtime.BoxedUnit;

/**
 * Gives the Python UDFs of a stream the project of its session. A UDF's plan takes the session's
 * directory from a thread-local variable, which Spark does not set while it plans a micro-batch.
 *
 * <p>This check rule sets that variable, because it runs in the stream's thread just before.
 */
final class StreamArtifacts extends AbstractFunction1<LogicalPlan, BoxedUnit> {
  private static final String CURRENT_STATE = "currentClientSessionState";
  private static final String CLONING_FOREACH_BATCH =
      "org/apache/spark/sql/connect/planner/"
          + "StreamingForeachBatchHelper$ForeachBatchSessionManager.class";

  private final SparkSession session;

  StreamArtifacts(SparkSession session) {
    this.session = session;
  }

  /** Throws unless this build of Spark has the internals that this class uses. */
  static void checkInternals() throws NoSuchFieldException {
    Reflection.requireField(JobArtifactSet$.class, CURRENT_STATE, ThreadLocal.class);
    Reflection.requireMethods(ArtifactManager.class, "state");
  }

  @Override
  public BoxedUnit apply(LogicalPlan plan) {
    if (!Thread.currentThread().getName().startsWith("stream execution thread")) {
      return BoxedUnit.UNIT;
    }
    try {
      ArtifactManager artifacts =
          ((org.apache.spark.sql.classic.SparkSession) sessionOfTasks()).artifactManager();
      currentState().set(Option.apply(artifacts.state()));
    } catch (ReflectiveOperationException e) { // most streams import nothing from a project
      System.err.println("With this Spark release, a stream's UDFs lack the project: " + e);
    }
    return BoxedUnit.UNIT;
  }

  @SuppressWarnings("unchecked")
  private static ThreadLocal<Option<JobArtifactState>> currentState() {
    return (ThreadLocal<Option<JobArtifactState>>)
        Reflection.get(JobArtifactSet$.MODULE$, JobArtifactSet$.class, CURRENT_STATE);
  }

  /**
   * Returns the session whose files the tasks of this thread's stream get. That is the stream's own
   * clone, except in older releases, which run a Python foreachBatch in the original session.
   */
  private SparkSession sessionOfTasks() throws ReflectiveOperationException {
    if (SparkSession.class.getClassLoader().getResource(CLONING_FOREACH_BATCH) != null) {
      return session;
    }
    Field outer = Thread.currentThread().getClass().getDeclaredField("$outer");
    outer.setAccessible(true);
    Object stream = outer.get(Thread.currentThread());
    boolean foreachBatch = call(stream, "sink").getClass().getName().endsWith(".ForeachBatchSink");
    return foreachBatch ? (SparkSession) call(stream, "sparkSession") : session;
  }

  /** The class of a stream is in another package in Spark 4.0. */
  private static Object call(Object object, String method) throws ReflectiveOperationException {
    return object.getClass().getMethod(method).invoke(object);
  }
}
