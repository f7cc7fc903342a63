package io.hearthd.spark.files;

import static java.util.Arrays.asList;
import static java.util.Collections.emptyList;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.hearthd.spark.files.Project.IncompleteInputError;
import java.io.IOException;
import java.util.NavigableSet;
import java.util.TreeSet;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** None of the names here exists in the working directory. */
class ProjectTest {
  @AfterEach
  void forgetEverything() {
    Project.noteDeleted("");
    Project.markCopied(0);
  }

  @Test
  void onlyPathsInTheDirectoryHaveNames() {
    assertEquals("", Project.nameOf(FileServer.DIR.getPath()));
    assertEquals("a/b", Project.nameOf(FileServer.DIR + "/a/b"));
    assertNull(Project.nameOf(FileServer.DIR + "2/a"));
  }

  @Test
  void withinSkipsSiblingsWithTheSamePrefix() {
    NavigableSet<String> paths = new TreeSet<>(asList("a", "a.csv", "a/b", "a/c/d", "a0", "ab"));
    assertEquals(asList("a/b", "a/c/d", "a"), Project.within(paths, "a"));
    assertEquals(paths, new TreeSet<>(Project.within(paths, "")));
  }

  @ParameterizedTest
  @CsvSource({
    "data/part, data, true",
    "data/_day=1/part, data, true",
    "data/_delta_log/0.json, data, true",
    "data/_spark_metadata/0, data, true",
    "_data/part, _data, true",
    "data/_SUCCESS, data, false",
    "data/2024/.part.crc, data, false",
  })
  void belongsTo(String path, String dir, boolean want) {
    assertEquals(want, Project.belongsTo(path, dir));
  }

  @Test
  void refusesDatasetThatLacksFile() {
    Project.setLeftOut("data/2024/part", true);
    Project.setLeftOut("logs/_SUCCESS", true);
    Throwable e = assertThrows(IncompleteInputError.class, () -> Project.requireComplete("data"));
    assertTrue(e.getMessage().startsWith("'data' was not sent"), e.getMessage());
    Project.requireComplete("logs");

    Project.noteDeleted("data");
    Project.requireComplete("data");
    assertEquals(asList("logs/_SUCCESS"), Project.leftOutFiles());
  }

  @Test
  void refusesGlobThatWouldOverlookFile() throws IOException {
    Project.setLeftOut("data/a.csv", true);
    assertThrows(
        IncompleteInputError.class, () -> Project.requireMatches(FileServer.DIR + "/data/*.csv"));
    Project.requireMatches(FileServer.DIR + "/data/*.json");
  }

  @Test
  void unlistedDirectoryMayContainAnything() {
    Project.setLeftOut("data" + Project.UNLISTED, true);
    assertTrue(Project.isMissing("data/2024/part"));
    assertFalse(Project.isMissing("data2/part"));
  }

  @Test
  void changeIsPendingUntilCopiedOrEqual() {
    Project.markChanged("a", 1);
    Project.markChanged("b", 2);
    assertEquals(asList("a", "b"), Project.pendingChanges());
    Project.markCopied(1);
    assertEquals(asList("b"), Project.pendingChanges());
    Project.markEqual("b");
    assertEquals(emptyList(), Project.pendingChanges());
  }
}
