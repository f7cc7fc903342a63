import org.apache.spark.SparkContext;
import org.apache.spark.rdd.RDD;
import org.apache.spark.sql.SparkSessionExtensions;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.NonSQLExpression;
import org.apache.spark.sql.catalyst.expressions.SubqueryExpression;
import org.apache.spark.sql.catalyst.expressions.UserDefinedExpression;
import org.apache.spark.sql.catalyst.plans.logical.*;
import org.apache.spark.sql.catalyst.rules.Rule;
import org.apache.spark.sql.catalyst.trees.TreeNode;
import org.apache.spark.sql.execution.LogicalRDD;
import org.apache.spark.sql.execution.command.DataWritingCommand;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.InMemoryFileIndex;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import scala.runtime.AbstractFunction1;
import scala.runtime.BoxedUnit;

/**
 * The SQL extension that writes a tiny table as a few files, instead of one for each core of the
 * cluster. It adds coalesce(FILES) to a write that is known to be small and fast: one that only
 * selects and filters a small input, with Spark's built-in functions. Any UDF or subquery may be
 * slow, and keeps its parallelism. After a shuffle, adaptive execution merges small partitions by
 * itself.
 */
public class HearthSmallWrites extends AbstractFunction1 {
  static final int FILES = 4;

  /** Adaptive execution also makes no partition smaller than 1 MiB. */
  static final long MAX_BYTES = FILES << 20;

  /** Opening a file takes time too. By default, Spark gives a task at most 32 files. */
  static final int MAX_INPUT_FILES = FILES * 32;

  /** With one of these, the user has decided how the input is split. */
  static final String[] SPLIT_PROPERTIES = {
    HearthParallelism.PROPERTY,
    "spark.sql.leafNodeDefaultParallelism",
    "spark.sql.files.minPartitionNum",
    "spark.sql.files.maxPartitionBytes",
  };

  public Object apply(Object extensions) {
    ((SparkSessionExtensions) extensions)
        .injectOptimizerRule(
            new AbstractFunction1() {
              public Object apply(Object session) {
                return new Coalesce((SparkContext) HearthReflection.call(session, "sparkContext"));
              }
            });
    return BoxedUnit.UNIT;
  }

  /** Its name, for spark.sql.optimizer.excludedRules, is HearthSmallWrites$Coalesce. */
  public static class Coalesce extends Rule {
    private final SparkContext context;

    Coalesce(SparkContext context) {
      this.context = context;
    }

    public TreeNode apply(TreeNode plan) {
      try {
        if (!(plan instanceof DataWritingCommand) || !isWorthwhile((DataWritingCommand) plan)) {
          return plan;
        }
        return plan.mapChildren(
            new AbstractFunction1() {
              public Object apply(Object query) {
                return new Repartition(FILES, false, (LogicalPlan) query);
              }
            });
      } catch (LinkageError e) { // in another release, the table only has more files
        return plan;
      } catch (IllegalStateException e) { // the same, from HearthReflection
        return plan;
      }
    }

    private boolean isWorthwhile(DataWritingCommand write) {
      for (String property : SPLIT_PROPERTIES) {
        if (conf().contains(property)) {
          return false;
        }
      }
      LogicalPlan input = write.query();
      while (input instanceof Project || input instanceof Filter) {
        if (UnknownCost.isIn(input)) {
          return false;
        }
        input = (LogicalPlan) HearthReflection.call(input, "child");
      }
      return context.defaultParallelism() > FILES && isSmall(input);
    }

    private boolean isSmall(LogicalPlan input) {
      if (input instanceof LogicalRDD) {
        RDD rows = ((LogicalRDD) input).rdd();
        return HearthPythonList.sizeOf(rows) <= MAX_BYTES
            && rows.getNumPartitions() == context.defaultParallelism();
      }
      return hasDefaultSplitsAndKnownSize(input)
          && input.stats().sizeInBytes().doubleValue() <= MAX_BYTES;
    }

    private boolean hasDefaultSplitsAndKnownSize(LogicalPlan input) {
      if (input instanceof Range) {
        scala.Option slices = ((Range) input).numSlices(); // PySpark always passes a number
        return slices.isEmpty()
            || slices.get().equals(Integer.valueOf(context.defaultParallelism()));
      }
      if (input instanceof LogicalRelation) {
        // A catalog's statistics may be from long ago.
        LogicalRelation table = (LogicalRelation) input;
        return table.catalogTable().isEmpty() && hasFewFiles(table.relation());
      }
      return input instanceof LocalRelation;
    }

    private static boolean hasFewFiles(Object relation) {
      if (!(relation instanceof HadoopFsRelation)) {
        return false;
      }
      Object index = ((HadoopFsRelation) relation).location();
      return index instanceof InMemoryFileIndex
          && ((InMemoryFileIndex) index).inputFiles().length <= MAX_INPUT_FILES;
    }
  }

  /** Finds UDFs and subqueries among the expressions of one operator, and changes none. */
  static class UnknownCost extends AbstractFunction1 {
    private boolean found;

    static boolean isIn(LogicalPlan operator) {
      UnknownCost visitor = new UnknownCost();
      operator.mapExpressions(visitor);
      return visitor.found;
    }

    public Object apply(Object expression) {
      if (expression instanceof UserDefinedExpression
          || expression instanceof NonSQLExpression
          || expression instanceof SubqueryExpression) {
        found = true;
      }
      ((Expression) expression).mapChildren(this);
      return expression;
    }
  }
}
