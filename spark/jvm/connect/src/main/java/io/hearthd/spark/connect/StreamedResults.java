package io.hearthd.spark.connect;

import io.hearthd.spark.internal.Reflection;
import org.apache.spark.sql.SparkSession;
import org.apache.spark.sql.catalyst.rules.Rule;
import org.apache.spark.sql.execution.ColumnarRule;
import org.apache.spark.sql.execution.SparkPlan;
import scala.runtime.BoxedUnit;

/**
 * Puts a StreamedResultExec on top of a BI tool's query.
 *
 * <p>Spark's Thrift service collects a whole result, which can exhaust the server's heap. With
 * PROPERTY it calls toLocalIterator instead, which Spark implements badly for this purpose: it
 * holds a whole partition, runs one task at a time, and gives those tasks none of the session's
 * properties. The new root of the plan replaces that implementation.
 *
 * <p>It is a columnar rule, because no other extension sees the root of an adaptive plan.
 */
final class StreamedResults extends ColumnarRule {
  static final String PROPERTY = "spark.sql.thriftServer.incrementalCollect";

  private static volatile boolean installed;

  static void install(SparkSession.Builder builder) {
    builder.withExtensions(
        extensions -> {
          extensions.injectColumnar(session -> new StreamedResults());
          return BoxedUnit.UNIT;
        });
    installed = true;
  }

  static boolean isInstalled() {
    return installed;
  }

  @Override
  public Rule<SparkPlan> postColumnarTransitions() {
    return new Rule<SparkPlan>() {
      @Override
      public SparkPlan apply(SparkPlan plan) {
        boolean isStreamed = Boolean.parseBoolean(conf().getConfString(PROPERTY, "false").trim());
        return isStreamed && isResult() ? new StreamedResultExec(plan) : plan;
      }
    };
  }

  /** Spark also applies the rule to adaptive stages, subqueries and commands. */
  private static boolean isResult() {
    return Reflection.calledBy("SparkExecuteStatementOperation")
        && !Reflection.calledBy(
            "AdaptiveSparkPlanExec", "prepareExecutedPlan", "eagerlyExecuteCommands");
  }
}
