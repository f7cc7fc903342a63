package io.hearthd.spark.connect;

import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.Test;

class ConnectServerTest {
  @Test
  void acceptsTheInternalsOfTheReleaseThatItIsBuiltWith() {
    assertTrue(ConnectServer.hasSessionInternals());
  }
}
