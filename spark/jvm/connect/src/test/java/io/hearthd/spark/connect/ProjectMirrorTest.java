package io.hearthd.spark.connect;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.hearthd.spark.files.JobDirectory;
import java.io.IOException;
import java.util.Collections;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** A report writes no file. Each test has its own paths, because the state is static. */
class ProjectMirrorTest {
  /** Reports a file, and returns whether queries must now refuse it. */
  private static boolean isChangedBy(String path, String description) throws IOException {
    JobDirectory.CURRENT.markEqual(path);
    ProjectMirror.report(Collections.singletonMap(path, description));
    return JobDirectory.CURRENT.pendingChanges().contains(path);
  }

  @ParameterizedTest
  @ValueSource(strings = {"/etc/passwd", "..", "../a", "a/../../b"})
  void refusesPathOutsideTheProject(String path) {
    IOException e = assertThrows(IOException.class, () -> isChangedBy(path, "1 2"));
    assertEquals(path + " is not in the project", e.getMessage());
  }

  @Test
  void checksumCountsOnlyIfBothDescriptionsHaveOne() throws IOException {
    assertTrue(isChangedBy("edited.csv", "10 200"));
    assertFalse(isChangedBy("edited.csv", "10 200 7"));
    assertTrue(isChangedBy("edited.csv", "10 200 8"));
    assertFalse(isChangedBy("edited.csv", "10 200"));
    assertTrue(isChangedBy("edited.csv", "10 2000"));
  }

  @Test
  void deletingFileThatWasNeverCopiedIsNoChange() throws IOException {
    assertTrue(isChangedBy("deleted.csv", "10 200"));
    ProjectMirror.report(Collections.singletonMap("deleted.csv", null));
    assertFalse(JobDirectory.CURRENT.pendingChanges().contains("deleted.csv"));
  }
}
