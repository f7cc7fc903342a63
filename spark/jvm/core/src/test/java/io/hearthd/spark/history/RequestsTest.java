package io.hearthd.spark.history;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.Collections;
import java.util.HashMap;
import java.util.Map;
import org.junit.jupiter.api.Test;

class RequestsTest {
  @Test
  void admitsOnlyTheMastersToken() {
    Requests.configure("token", "");
    assertTrue(Requests.isFromMaster(name -> "Bearer token"));
    assertFalse(Requests.isFromMaster(name -> "Bearer other"));
    assertFalse(Requests.isFromMaster(name -> null));
  }

  @Test
  void isNotIdleWhileARequestRuns() {
    Requests.configure("token", "a notice");
    Map<String, String> page = new HashMap<>();
    Map<String, String> heartbeat = new HashMap<>();
    assertTrue(Requests.begin(name -> null, page::put));
    assertFalse(Requests.begin(name -> "set", heartbeat::put));
    Requests.end();
    assertEquals(Collections.singletonMap("Hearth-Notice", "a notice"), page);
    assertEquals(Collections.singletonMap("Hearth-Idle", "0ms"), heartbeat);
  }
}
