package io.hearthd.spark.shim;

import java.util.List;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.Path;
import org.apache.spark.deploy.history.EventLogFileReader;
import org.apache.spark.scheduler.SparkListenerJobStart;
import org.apache.spark.scheduler.StageInfo;
import org.apache.spark.sql.execution.SparkPlanInfo;
import org.apache.spark.sql.execution.datasources.FileIndex;
import org.apache.spark.sql.execution.metric.SQLMetricInfo;
import org.apache.spark.sql.execution.ui.SparkListenerDriverAccumUpdates;
import org.apache.spark.storage.RDDInfo;
import scala.Option;
import scala.Tuple2;

/** Spark's methods that return a Seq, which is another type in Scala 2.12 than in 2.13. */
public interface Sequences {
  /** Returns the RDDs of a stage, with the last one first. */
  List<RDDInfo> rddInfos(StageInfo stage);

  List<StageInfo> stageInfos(SparkListenerJobStart job);

  List<SparkPlanInfo> children(SparkPlanInfo plan);

  List<SQLMetricInfo> metrics(SparkPlanInfo plan);

  List<Tuple2<Object, Object>> accumUpdates(SparkListenerDriverAccumUpdates event);

  List<Path> rootPaths(FileIndex index);

  List<FileStatus> eventLogFiles(EventLogFileReader log);

  /**
   * Downloads packages with their dependencies as --packages does, and returns the jars. The lists
   * are separated by commas. Excludes, repositories and ivyHome may be null.
   */
  List<String> resolvePackages(
      String packages,
      String excludes,
      String repositories,
      String ivyHome,
      Option<String> settings);
}
