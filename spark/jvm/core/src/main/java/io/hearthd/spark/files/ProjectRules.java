package io.hearthd.spark.files;

import io.hearthd.spark.internal.Reflection;
import io.hearthd.spark.shim.Shims;
import java.io.IOError;
import java.io.IOException;
import java.net.URI;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.SaveMode;
import org.apache.spark.sql.SparkSessionExtensions;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.rules.Rule;
import org.apache.spark.sql.catalyst.streaming.WriteToStream;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.execution.datasources.FileIndex;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.InsertIntoHadoopFsRelationCommand;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.apache.spark.sql.execution.datasources.v2.FileTable;
import org.apache.spark.sql.sources.BaseRelation;
import scala.runtime.AbstractFunction1;
import scala.runtime.BoxedUnit;

/**
 * The SQL extension that asks Project about the uses of a path that ProjectFileSystem does not see.
 * Its rules change no plan.
 */
public final class ProjectRules extends AbstractFunction1<SparkSessionExtensions, BoxedUnit> {
  @Override
  public BoxedUnit apply(SparkSessionExtensions extensions) {
    extensions.injectCheckRule(session -> new CheckWrites());
    extensions.injectOptimizerRule(session -> new CheckReads());
    return BoxedUnit.UNIT;
  }

  /** Returns the name of a path in Project, or null. */
  private static String nameOf(Path path) {
    URI uri = Project.qualify(path).toUri();
    return "file".equals(uri.getScheme()) ? Project.nameOf(uri.getPath()) : null;
  }

  /**
   * Checks the inputs of each query, because Spark lists the files of a view or a DataFrame only
   * once. By the time of optimization, cached data has replaced its inputs.
   */
  private static final class CheckReads extends Rule<LogicalPlan> {
    @Override
    public LogicalPlan apply(LogicalPlan plan) {
      Notebooks.requireCurrentModules(plan);
      plan.foreach(
          node -> {
            check(node);
            return BoxedUnit.UNIT;
          });
      return plan;
    }

    private static void check(LogicalPlan node) {
      FileIndex index = fileIndexOf(node);
      if (index == null) {
        return;
      }
      for (Path path : Shims.sequences().rootPaths(index)) {
        Project.requireCurrent(nameOf(path));
      }
    }

    private static FileIndex fileIndexOf(LogicalPlan node) {
      if (node instanceof LogicalRelation) {
        BaseRelation relation = ((LogicalRelation) node).relation();
        return relation instanceof HadoopFsRelation
            ? ((HadoopFsRelation) relation).location()
            : null;
      }
      if (node instanceof DataSourceV2Relation) {
        Table table = ((DataSourceV2Relation) node).table();
        return table instanceof FileTable ? ((FileTable) table).fileIndex() : null;
      }
      return null;
    }
  }

  /** Checks the modes that may end a write before it creates anything, and streams. */
  private static final class CheckWrites extends AbstractFunction1<LogicalPlan, BoxedUnit> {
    private static final String FILE_SINK = "FileSink[";

    @Override
    public BoxedUnit apply(LogicalPlan plan) {
      if (plan instanceof InsertIntoHadoopFsRelationCommand) {
        InsertIntoHadoopFsRelationCommand write = (InsertIntoHadoopFsRelationCommand) plan;
        // Spark deletes a static partition before it creates anything, which is too late to refuse.
        // Scala 2.12 and 2.13 declare isEmpty in different traits.
        boolean wholeDataset = (Boolean) Reflection.call(write.staticPartitions(), "isEmpty");
        if (write.mode() != SaveMode.Overwrite || !wholeDataset) {
          Project.requireCurrent(nameOf(write.outputPath()));
        }
      }
      if (plan instanceof WriteToStream) {
        checkStream((WriteToStream) plan);
      }
      return BoxedUnit.UNIT;
    }

    /** A stream's logs are written through Hadoop's FileContext, and not its FileSystem. */
    private static void checkStream(WriteToStream stream) {
      beginWrite(new Path(stream.resolvedCheckpointLocation()));
      String sink = stream.sink().toString();
      if (sink.startsWith(FILE_SINK)) {
        beginWrite(new Path(sink.substring(FILE_SINK.length(), sink.length() - 1)));
      }
    }

    private static void beginWrite(Path path) {
      URI uri = Project.qualify(path).toUri();
      try {
        if ("file".equals(uri.getScheme())) {
          ProjectFileSystem.beginWrite(uri.getPath());
        }
      } catch (IOException e) {
        throw new IOError(e);
      }
    }
  }
}
