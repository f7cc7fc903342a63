package io.hearthd.spark.files;

import io.hearthd.spark.Directories;
import io.hearthd.spark.shim.Shims;
import java.net.URI;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.SparkSessionExtensions;
import org.apache.spark.sql.catalyst.rules.Rule;
import org.apache.spark.sql.catalyst.trees.TreeNodeTag;
import org.apache.spark.sql.execution.ColumnarRule;
import org.apache.spark.sql.execution.FileSourceScanExec;
import org.apache.spark.sql.execution.SparkPlan;
import scala.Option;
import scala.collection.immutable.Set;
import scala.runtime.AbstractFunction1;
import scala.runtime.BoxedUnit;

/**
 * The SQL extension that keeps Comet's native reader away from the files that only Hadoop reads
 * correctly. It must precede Comet's extension.
 *
 * <p>The native reader opens a local path on the executor's own disk, so it would miss the files
 * that FileClient fetches from the driver. For other storage it has its own clients, which can pick
 * other credentials than Hadoop would, and whose HDFS client can crash the JVM. It also misreads
 * JulianDates.
 */
public final class NativeScans extends AbstractFunction1<SparkSessionExtensions, BoxedUnit> {
  /** Comet leaves a node with this tag to Spark, and shows the texts in its extended plans. */
  private static final TreeNodeTag<Set<String>> FALLBACK =
      new TreeNodeTag<>("CometFallbackReasons");

  @Override
  public BoxedUnit apply(SparkSessionExtensions extensions) {
    extensions.injectQueryStagePrepRule(session -> new Mark()); // with adaptive execution
    extensions.injectColumnar(session -> new BeforeTransitions()); // without it
    return BoxedUnit.UNIT;
  }

  private static final class BeforeTransitions extends ColumnarRule {
    @Override
    public Rule<SparkPlan> preColumnarTransitions() {
      return new Mark();
    }
  }

  private static final class Mark extends Rule<SparkPlan> {
    @Override
    public SparkPlan apply(SparkPlan plan) {
      plan.foreach(NativeScans::mark);
      return plan;
    }
  }

  private static BoxedUnit mark(SparkPlan node) {
    if (node instanceof FileSourceScanExec) {
      FileSourceScanExec scan = (FileSourceScanExec) node;
      boolean leaveToSpark = false;
      for (Path root : Shims.sequences().rootPaths(scan.relation().location())) {
        leaveToSpark = leaveToSpark || needsHadoop(root.toUri());
      }
      if (leaveToSpark || JulianDates.mayBeIn(scan)) {
        scan.setTagValue(
            FALLBACK, Option.apply("Hearth leaves these files to Spark").toList().toSet());
      }
    }
    return BoxedUnit.UNIT;
  }

  private static boolean needsHadoop(URI root) {
    return !"file".equals(root.getScheme())
        || Names.relative(Directories.OWN, root.getPath()) != null
        || SharedDisks.isAccepted(root.getPath());
  }
}
