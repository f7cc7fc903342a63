package io.hearthd.spark.shim.spark3;

import io.hearthd.spark.shim.Sequences;
import java.util.List;
import java.util.function.Function;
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
import org.apache.spark.util.DependencyUtils;
import scala.Function6;
import scala.Option;
import scala.Tuple2;
import scala.collection.JavaConverters;
import scala.collection.Seq;

/** For Scala 2.12. The JVM resolves a method reference as it creates it. */
public final class SequencesShim implements Sequences {
  private final Function<StageInfo, Seq<RDDInfo>> rddInfos = StageInfo::rddInfos;
  private final Function<SparkListenerJobStart, Seq<StageInfo>> stageInfos =
      SparkListenerJobStart::stageInfos;
  private final Function<FileIndex, Seq<Path>> rootPaths = FileIndex::rootPaths;
  private final Function<EventLogFileReader, Seq<FileStatus>> eventLogFiles =
      EventLogFileReader::listEventLogFiles;
  private final Function<SparkPlanInfo, Seq<SparkPlanInfo>> children = SparkPlanInfo::children;
  private final Function<SparkPlanInfo, Seq<SQLMetricInfo>> metrics = SparkPlanInfo::metrics;
  private final Function<SparkListenerDriverAccumUpdates, Seq<Tuple2<Object, Object>>>
      accumUpdates = SparkListenerDriverAccumUpdates::accumUpdates;
  private final Function6<Boolean, String, String, String, String, Option<String>, Seq<String>>
      resolve = DependencyUtils::resolveMavenDependencies;

  @Override
  public List<RDDInfo> rddInfos(StageInfo stage) {
    return JavaConverters.seqAsJavaList(rddInfos.apply(stage));
  }

  @Override
  public List<StageInfo> stageInfos(SparkListenerJobStart job) {
    return JavaConverters.seqAsJavaList(stageInfos.apply(job));
  }

  @Override
  public List<Path> rootPaths(FileIndex index) {
    return JavaConverters.seqAsJavaList(rootPaths.apply(index));
  }

  @Override
  public List<FileStatus> eventLogFiles(EventLogFileReader log) {
    return JavaConverters.seqAsJavaList(eventLogFiles.apply(log));
  }

  @Override
  public List<SparkPlanInfo> children(SparkPlanInfo plan) {
    return JavaConverters.seqAsJavaList(children.apply(plan));
  }

  @Override
  public List<SQLMetricInfo> metrics(SparkPlanInfo plan) {
    return JavaConverters.seqAsJavaList(metrics.apply(plan));
  }

  @Override
  public List<Tuple2<Object, Object>> accumUpdates(SparkListenerDriverAccumUpdates event) {
    return JavaConverters.seqAsJavaList(accumUpdates.apply(event));
  }

  @Override
  public List<String> resolvePackages(
      String packages,
      String excludes,
      String repositories,
      String ivyHome,
      Option<String> settings) {
    return JavaConverters.seqAsJavaList(
        resolve.apply(true, excludes, packages, repositories, ivyHome, settings));
  }
}
