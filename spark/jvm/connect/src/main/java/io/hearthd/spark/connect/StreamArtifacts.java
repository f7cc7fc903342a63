package io.hearthd.spark.connect;

import java.lang.reflect.Field;
import org.apache.spark.sql.SparkSession;
import scala.runtime.AbstractFunction1;
import scala.runtime.BoxedUnit;

/**
 * Gives the Python UDFs of a stream the project of its session. A UDF's plan takes the session's
 * directory from a thread-local variable, which Spark does not set while it plans a micro-batch.
 *
 * <p>This check rule sets that variable, because it runs in the stream's thread just before.
 */
class StreamArtifacts extends AbstractFunction1 {
  private static final String CLONING_FOREACH_BATCH =
      "org/apache/spark/sql/connect/planner/"
          + "StreamingForeachBatchHelper$ForeachBatchSessionManager.class";

  private final SparkSession session;

  StreamArtifacts(SparkSession session) {
    this.session = session;
  }

  static void install(SparkSession spark) {
    ((org.apache.spark.sql.classic.SparkSession) spark)
        .extensions()
        .injectCheckRule(
            new AbstractFunction1() {
              public Object apply(Object session) {
                return new StreamArtifacts((SparkSession) session);
              }
            });
  }

  public Object apply(Object plan) {
    if (!Thread.currentThread().getName().startsWith("stream execution thread")) {
      return BoxedUnit.UNIT;
    }
    try {
      Class sets = Class.forName("org.apache.spark.JobArtifactSet$");
      Field current = sets.getDeclaredField("currentClientSessionState");
      current.setAccessible(true);
      Object manager =
          ((org.apache.spark.sql.classic.SparkSession) sessionOfTasks()).artifactManager();
      ((ThreadLocal) current.get(sets.getField("MODULE$").get(null)))
          .set(scala.Option.apply(call(manager, "state")));
    } catch (ReflectiveOperationException e) { // most streams import nothing from a project
      System.err.println("With this Spark release, a stream's UDFs lack the project: " + e);
    }
    return BoxedUnit.UNIT;
  }

  /**
   * Returns the session whose files the tasks of this thread's stream get. That is the stream's own
   * clone, except in older releases, which run a Python foreachBatch in the original session.
   */
  private Object sessionOfTasks() throws ReflectiveOperationException {
    if (SparkSession.class.getClassLoader().getResource(CLONING_FOREACH_BATCH) != null) {
      return session;
    }
    Field outer = Thread.currentThread().getClass().getDeclaredField("$outer");
    outer.setAccessible(true);
    Object stream = outer.get(Thread.currentThread());
    boolean foreachBatch = call(stream, "sink").getClass().getName().endsWith(".ForeachBatchSink");
    return foreachBatch ? call(stream, "sparkSession") : (Object) session;
  }

  private static Object call(Object object, String method) throws ReflectiveOperationException {
    return object.getClass().getMethod(method, new Class[0]).invoke(object, new Object[0]);
  }
}
