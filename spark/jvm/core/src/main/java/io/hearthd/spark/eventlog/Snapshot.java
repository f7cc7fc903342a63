package io.hearthd.spark.eventlog;

import org.apache.spark.scheduler.EventLoggingListener;
import org.apache.spark.scheduler.SparkListenerEnvironmentUpdate;
import org.apache.spark.scheduler.SparkListenerEvent;
import org.apache.spark.scheduler.SparkListenerJobStart;
import org.apache.spark.scheduler.SparkListenerLogStart;
import org.apache.spark.scheduler.SparkListenerStageSubmitted;

/** The earlier events that a History Server needs to start reading in the middle of a log. */
final class Snapshot {
  /** In the order of replay. The classes go by name, because some are in optional jars. */
  final Kind[] kinds = {
    new Kind("ResourceProfileAdded", null, "resourceProfile.id"),
    new Kind("BlockManagerAdded", "BlockManagerRemoved", "blockManagerId.executorId"),
    new Kind("EnvironmentUpdate", null, null),
    new Kind("ApplicationStart", null, null),
    new Kind("ExecutorAdded", "ExecutorRemoved", "executorId"),
    new Kind("ConnectSessionStarted", "ConnectSessionClosed", "sessionId"),
    new Kind("ConnectOperationStarted", "ConnectOperationClosed", "jobTag"),
    new Kind("ThriftServerSessionCreated", "ThriftServerSessionClosed", "sessionId"),
    new Kind("QueryStartedEvent", "QueryTerminatedEvent", "runId"),
    new Kind("SQLExecutionStart", "SQLExecutionEnd", "executionId"),
    new Kind("SQLAdaptiveExecutionUpdate", "SQLExecutionEnd", "executionId"),
    new Kind("JobStart", "JobEnd", "jobId"),
    new Kind("StageSubmitted", "StageCompleted", "stageInfo.stageId"),
    new Kind("TaskStart", "TaskEnd", "taskInfo.taskId"),
  };

  void update(SparkListenerEvent event) {
    String type = event.getClass().getName();
    for (int i = 0; type.startsWith("org.apache.spark.") && i < kinds.length; i++) {
      kinds[i].update(type, event);
    }
  }

  /** HistoryUI.java knows the first and the last line. */
  void write(EventLoggingListener logger) {
    String start =
        "{\"Event\":\"HearthSnapshotStart\",\"Timestamp\":" + System.currentTimeMillis() + "}";
    logger.logWriter().writeEvent(start, false);
    try {
      logger.onOtherEvent(
          new SparkListenerLogStart(org.apache.spark.package$.MODULE$.SPARK_VERSION()));
      for (Kind kind : kinds) {
        for (SparkListenerEvent event : kind.open.values()) {
          log(logger, event);
        }
      }
    } finally {
      logger.logWriter().writeEvent("{\"Event\":\"HearthSnapshotEnd\"}", true);
    }
  }

  /** The logger redacts secrets only in the methods for these three types. */
  static void log(EventLoggingListener logger, SparkListenerEvent event) {
    if (event instanceof SparkListenerEnvironmentUpdate) {
      logger.onEnvironmentUpdate((SparkListenerEnvironmentUpdate) event);
    } else if (event instanceof SparkListenerJobStart) {
      logger.onJobStart((SparkListenerJobStart) event);
    } else if (event instanceof SparkListenerStageSubmitted) {
      logger.onStageSubmitted((SparkListenerStageSubmitted) event);
    } else {
      logger.onOtherEvent(event);
    }
  }
}
