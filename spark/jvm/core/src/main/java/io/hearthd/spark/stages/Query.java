package io.hearthd.spark.stages;

import io.hearthd.spark.shim.Sequences;
import io.hearthd.spark.shim.Shims;
import java.util.HashMap;
import java.util.Map;
import org.apache.spark.scheduler.AccumulableInfo;
import org.apache.spark.scheduler.StageInfo;
import org.apache.spark.sql.execution.SparkPlanInfo;
import org.apache.spark.sql.execution.metric.SQLMetricInfo;
import org.apache.spark.sql.execution.ui.SparkListenerDriverAccumUpdates;
import scala.Option;
import scala.Tuple2;

/**
 * A running SQL execution. Tasks do not report how many files they read, so that number comes from
 * the metrics that Spark's SQL tab shows for each scan.
 */
final class Query {
  /** The call site of the action, unless the program has set a job description. */
  final String description;

  /** The latest plan, which only serves to find the IDs of the metrics. */
  SparkPlanInfo plan;

  private final Map<Object, Object> driverMetrics = new HashMap<>();

  Query(String description, SparkPlanInfo plan) {
    this.description = description;
    this.plan = plan;
  }

  void update(SparkListenerDriverAccumUpdates event) {
    for (Tuple2<Object, Object> update : Shims.sequences().accumUpdates(event)) {
      driverMetrics.put(update._1(), update._2());
    }
  }

  /** Adds the fields of slowrun.Stage that describe the file scans that ran in a stage. */
  void describeScans(StageInfo info, Map<String, Object> stage) {
    Map<Long, Map<String, Long>> scans = new HashMap<>();
    findScans(plan, scans);
    long files = 0L;
    long bytes = 0L;
    long scanMs = 0L;
    boolean allTimed = true; // only columnar formats have a scan time
    for (Map<String, Long> ids : scans.values()) {
      if (ofTasks(info, ids.get("number of output rows")) > 0L) {
        files += ofDriver(ids.get("number of files read"));
        bytes += ofDriver(ids.get("size of files read"));
        scanMs += ofTasks(info, ids.get("scan time"));
        allTimed &= ids.containsKey("scan time");
      }
    }
    stage.put("files", files);
    stage.put("file_bytes", bytes);
    stage.put("scan_ms", allTimed ? scanMs : 0L);
  }

  /** Collects the IDs of each scan's metrics by name. A plan may list a reused scan twice. */
  private static void findScans(SparkPlanInfo node, Map<Long, Map<String, Long>> scans) {
    Sequences sequences = Shims.sequences();
    Map<String, Long> ids = new HashMap<>();
    for (SQLMetricInfo metric : sequences.metrics(node)) {
      ids.put(metric.name(), metric.accumulatorId());
    }
    if (ids.containsKey("number of files read")) {
      scans.put(ids.get("number of files read"), ids);
    }
    for (SparkPlanInfo child : sequences.children(node)) {
      findScans(child, scans);
    }
  }

  private long ofDriver(Long id) {
    return number(driverMetrics.get(id));
  }

  private static long ofTasks(StageInfo info, Long id) {
    Option<AccumulableInfo> metric = info.accumulables().get(id);
    boolean hasValue = metric.isDefined() && metric.get().value().isDefined();
    return hasValue ? number(metric.get().value().get()) : 0L;
  }

  private static long number(Object value) {
    return value instanceof Number ? ((Number) value).longValue() : 0L;
  }
}
