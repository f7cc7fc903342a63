package io.hearthd.spark.connect;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.io.IOException;
import org.junit.jupiter.api.Test;

class SqlCommandsTest {
  @Test
  void describesAnErrorWithoutItsStackTrace() {
    String aborted =
        "Job aborted: no file\n\tat a.B.c(B.java:1)\n\t... 3 more\n\nDriver stacktrace:";
    assertEquals(
        "Job aborted: no file",
        SqlCommands.describe(new Exception(aborted, new IOException("no file"))));
    assertEquals(
        "cannot read\nCaused by: disk full",
        SqlCommands.describe(new Exception("cannot read", new IOException("disk full"))));
  }
}
