package io.hearthd.spark.files;

import static java.util.Arrays.asList;
import static java.util.Collections.emptyList;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.NavigableSet;
import java.util.TreeSet;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class JobDirectoryTest {
  @TempDir File root;
  private JobDirectory directory;

  @BeforeEach
  void watch() throws IOException {
    directory = new JobDirectory(root, root);
    directory.watch(false, false, name -> null);
  }

  @Test
  void onlyPathsInTheDirectoryHaveNames() {
    assertEquals("", directory.nameOf(root.getPath()));
    assertEquals("a/b", directory.nameOf(root + "/a/b"));
    assertNull(directory.nameOf(root + "2/a"));
  }

  @Test
  void withinSkipsSiblingsWithTheSamePrefix() {
    NavigableSet<String> paths = new TreeSet<>(asList("a", "a.csv", "a/b", "a/c/d", "a0", "ab"));
    assertEquals(asList("a/b", "a/c/d", "a"), Names.within(paths, "a"));
    assertEquals(paths, new TreeSet<>(Names.within(paths, "")));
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
    assertEquals(want, Names.belongsTo(path, dir));
  }

  @Test
  void refusesDatasetThatLacksFile() {
    directory.setLeftOut("data/2024/part", true);
    directory.setLeftOut("logs/_SUCCESS", true);
    String message = directory.checkComplete("data").getMessage();
    assertTrue(message.startsWith("'data' was not sent"), message);
    assertNull(directory.checkComplete("logs"));

    directory.noteDeleted("data");
    assertNull(directory.checkComplete("data"));
    assertEquals(asList("logs/_SUCCESS"), directory.leftOutFiles());
  }

  @Test
  void refusesGlobThatWouldOverlookFile() throws IOException {
    directory.setLeftOut("data/a.csv", true);
    assertNotNull(directory.checkGlob(root + "/data/*.csv"));
    assertNull(directory.checkGlob(root + "/data/*.json"));
  }

  @Test
  void fileThatAnAppendHasCreatedIsIncomplete() throws IOException {
    directory.setLeftOut("log.csv", true);
    Path file = Files.createFile(root.toPath().resolve("log.csv"));
    assertNull(directory.checkComplete("log.csv"));

    Path mark =
        Files.createDirectories(root.toPath().resolve(".hearth/appended")).resolve("log.csv");
    Files.createFile(mark); // as the hook in a stored project does
    assertNotNull(directory.checkComplete("log.csv"));
    long inode = (Long) Files.getAttribute(file, "unix:ino");
    Files.write(mark, asList(String.valueOf(inode)));
    assertNotNull(directory.checkComplete("log.csv"));
    Files.write(mark, asList(String.valueOf(inode + 1L))); // another file has taken the name
    assertNull(directory.checkComplete("log.csv"));
  }

  @Test
  void unlistedDirectoryMayContainAnything() {
    directory.setLeftOut("data" + Names.UNLISTED, true);
    assertTrue(directory.isMissing("data/2024/part"));
    assertFalse(directory.isMissing("data2/part"));
  }

  @Test
  void changeIsPendingUntilCopiedOrEqual() {
    directory.markChanged("a", 1);
    directory.markChanged("b", 2);
    assertEquals(asList("a", "b"), directory.pendingChanges());
    directory.markCopied(1);
    assertEquals(asList("b"), directory.pendingChanges());
    directory.markEqual("b");
    assertEquals(emptyList(), directory.pendingChanges());
  }
}
