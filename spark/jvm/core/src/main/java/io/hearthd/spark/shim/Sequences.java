package io.hearthd.spark.shim;

import java.util.List;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.Path;
import org.apache.spark.deploy.history.EventLogFileReader;
import org.apache.spark.scheduler.SparkListenerJobStart;
import org.apache.spark.scheduler.StageInfo;
import org.apache.spark.sql.execution.datasources.FileIndex;
import org.apache.spark.storage.RDDInfo;

/** Spark's methods that return a Seq, which is another type in Scala 2.12 than in 2.13. */
public interface Sequences {
  /** Returns the RDDs of a stage, with the last one first. */
  List<RDDInfo> rddInfos(StageInfo stage);

  List<StageInfo> stageInfos(SparkListenerJobStart job);

  List<Path> rootPaths(FileIndex index);

  List<FileStatus> eventLogFiles(EventLogFileReader log);
}
