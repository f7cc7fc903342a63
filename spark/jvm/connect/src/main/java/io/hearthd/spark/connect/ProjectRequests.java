package io.hearthd.spark.connect;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.spark.connect.proto.ConfigRequest;
import org.apache.spark.connect.proto.KeyValue;
import org.sparkproject.connect.grpc.ForwardingServerCallListener;
import org.sparkproject.connect.grpc.ServerCall;

/**
 * Serves the requests that the Python package makes about its project. Spark Connect has no way to
 * add a method, so the package calls spark.conf.get(KEY, request). This class replaces the default
 * value with the response, and Spark returns that, because no such property is set. Both are JSON.
 */
class ProjectRequests extends ForwardingServerCallListener {
  private static final String KEY = "spark.hearth.project";
  private static final ObjectMapper JSON = new ObjectMapper();

  private final ServerCall.Listener spark;

  ProjectRequests(ServerCall.Listener spark) {
    this.spark = spark;
  }

  protected ServerCall.Listener delegate() {
    return spark;
  }

  public void onMessage(Object message) {
    spark.onMessage(
        message instanceof ConfigRequest ? withResponse((ConfigRequest) message) : message);
  }

  private static Object withResponse(ConfigRequest request) {
    ConfigRequest.GetWithDefault get = request.getOperation().getGetWithDefault();
    if (get.getPairsCount() != 1 || !get.getPairs(0).getKey().equals(KEY)) {
      return request;
    }
    ConfigRequest.Builder changed = (ConfigRequest.Builder) request.toBuilder();
    KeyValue.Builder pair =
        changed.getOperationBuilder().getGetWithDefaultBuilder().getPairsBuilder(0);
    pair.setValue(respond(pair.getValue()));
    return changed.build();
  }

  private static String respond(String request) {
    try {
      return JSON.writeValueAsString(serve((Map) JSON.readValue(request, Map.class)));
    } catch (Exception e) {
      return JSON.createObjectNode().put("error", e.toString()).toString();
    }
  }

  private static Map serve(Map request) throws IOException {
    Map response = new HashMap();
    String operation = (String) request.get("operation");
    switch (operation) {
      case "copy":
        response.put(
            "replaced",
            ProjectMirror.copy((String) request.get("session"), (Map) request.get("files")));
        response.put("version", Long.valueOf(ProjectMirror.copiedVersion()));
        return response;
      case "report":
        ProjectMirror.report((Map) request.get("files"));
        return response;
      case "clock":
        response.put("ms", Long.valueOf(System.currentTimeMillis()));
        return response;
      case "output":
        long sinceMs = ((Number) request.get("since")).longValue();
        response.put("paths", new ProjectOutput(sinceMs, (List) request.get("known")).find());
        return response;
      default:
        throw new IOException("this version of Hearth has no operation " + operation);
    }
  }
}
