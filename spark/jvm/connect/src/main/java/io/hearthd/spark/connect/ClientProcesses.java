package io.hearthd.spark.connect;

import java.util.HashMap;
import java.util.Map;
import org.apache.spark.sql.connect.service.SessionHolderInfo;

/**
 * Remembers the process of each session of the Python package, so that connect() can end the
 * sessions of dead processes. Only the package's _process.py interprets a description.
 */
final class ClientProcesses {
  /** The keys are the server's IDs of the sessions. */
  private static final Map<String, String> processes = new HashMap<>();

  private ClientProcesses() {}

  /** Records a session's process, and returns those of all live sessions by their clients' IDs. */
  static synchronized Map<String, String> exchange(String session, String process) {
    Map<String, SessionHolderInfo> active = ConnectServer.activeSessions();
    processes.putIfAbsent(session, process); // a forked child also calls with its parent's session
    processes.keySet().retainAll(active.keySet());
    Map<String, String> live = new HashMap<>();
    processes.forEach((id, description) -> live.put(active.get(id).sessionId(), description));
    return live;
  }
}
