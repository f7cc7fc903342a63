package io.hearthd.spark.connect;

import com.fasterxml.jackson.core.type.TypeReference;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.spark.connect.proto.ConfigRequest;
import org.apache.spark.connect.proto.KeyValue;
import org.sparkproject.connect.grpc.ForwardingServerCallListener;
import org.sparkproject.connect.grpc.ServerCall;

/**
 * Serves the requests that the Python package makes about its project. Spark Connect has no way to
 * add a method, so the package calls spark.conf.get(KEY, request). This class replaces the default
 * value with the response, and Spark returns that, because no such property is set. Both are JSON.
 */
final class ProjectRequests<ReqT> extends ForwardingServerCallListener<ReqT> {
  private static final String KEY = "spark.hearth.project";
  private static final ObjectMapper JSON = new ObjectMapper();
  private static final TypeReference<Map<String, Object>> OBJECT = new TypeReference<>() {};

  private final ServerCall.Listener<ReqT> spark;

  ProjectRequests(ServerCall.Listener<ReqT> spark) {
    this.spark = spark;
  }

  @Override
  protected ServerCall.Listener<ReqT> delegate() {
    return spark;
  }

  @Override
  @SuppressWarnings("unchecked") // one ConfigRequest replaces another
  public void onMessage(ReqT message) {
    spark.onMessage(
        message instanceof ConfigRequest config ? (ReqT) withResponse(config) : message);
  }

  private static ConfigRequest withResponse(ConfigRequest request) {
    ConfigRequest.GetWithDefault get = request.getOperation().getGetWithDefault();
    if (get.getPairsCount() != 1 || !get.getPairs(0).getKey().equals(KEY)) {
      return request;
    }
    ConfigRequest.Builder changed = request.toBuilder();
    KeyValue.Builder pair =
        changed.getOperationBuilder().getGetWithDefaultBuilder().getPairsBuilder(0);
    pair.setValue(respond(pair.getValue()));
    return changed.build();
  }

  private static String respond(String request) {
    try {
      return JSON.writeValueAsString(serve(JSON.readValue(request, OBJECT)));
    } catch (Exception e) {
      return JSON.createObjectNode().put("error", e.toString()).toString();
    }
  }

  @SuppressWarnings("unchecked") // respond reports a value of the wrong type, like any other error
  private static Map<String, Object> serve(Map<String, Object> request) throws IOException {
    Map<String, Object> response = new HashMap<>();
    String operation = (String) request.get("operation");
    switch (operation) {
      case "copy" -> {
        String session = (String) request.get("session");
        Map<String, String> files = (Map<String, String>) request.get("files");
        Set<String> conflicts = ProjectMirror.copy(session, files);
        if (!conflicts.isEmpty()) {
          response.put("conflicts", conflicts);
          response.put("error", "both you and Spark have changed " + String.join(", ", conflicts));
        }
        response.put("replaced", List.of()); // the package may be a release older than the cluster
        response.put("version", ProjectMirror.copiedVersion());
      }
      case "report" -> ProjectMirror.report((Map<String, String>) request.get("files"));
      case "processes" -> {
        String session = (String) request.get("session");
        response.put("live", ClientProcesses.exchange(session, (String) request.get("process")));
      }
      case "clock" -> response.put("ms", System.currentTimeMillis());
      case "output" -> {
        long sinceMs = ((Number) request.get("since")).longValue();
        List<String> known = (List<String>) request.get("known");
        response.put("paths", new ProjectOutput(sinceMs, known).find());
      }
      default -> throw new IOException("this version of Hearth has no operation " + operation);
    }
    return response;
  }
}
