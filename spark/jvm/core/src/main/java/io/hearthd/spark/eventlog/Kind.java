package io.hearthd.spark.eventlog;

import java.util.LinkedHashMap;
import java.util.Map;
import org.apache.spark.scheduler.SparkListenerEvent;

/** Tracks the executors, the jobs or the like that have started and not ended. */
final class Kind {
  /** Spark drops events under load, so an end may never arrive. */
  static final int MAX_OPEN = 10000;

  final String start;
  final String end;
  final String[] idGetters;

  /** The start events by ID, oldest first. */
  final Map<Object, SparkListenerEvent> open = new LinkedHashMap<>();

  /**
   * start and end are suffixes of class names. Without end, nothing ends. Without id, there is only
   * one.
   */
  Kind(String start, String end, String id) {
    this.start = start;
    this.end = end;
    idGetters = id == null ? new String[0] : id.split("\\.");
  }

  void update(String type, SparkListenerEvent event) {
    if (type.endsWith(start)) {
      open.put(idOf(event), event);
    } else if (end != null && type.endsWith(end)) {
      open.remove(idOf(event));
    }
    if (open.size() > MAX_OPEN) {
      open.remove(open.keySet().iterator().next());
    }
  }

  Object idOf(SparkListenerEvent event) {
    Object id = idGetters.length == 0 ? start : event;
    try {
      for (String getter : idGetters) {
        id = id.getClass().getMethod(getter).invoke(id);
      }
    } catch (ReflectiveOperationException e) {
      throw new IllegalStateException("cannot identify a " + event.getClass().getName(), e);
    }
    return id;
  }
}
