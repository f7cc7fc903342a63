package io.hearthd.spark.files;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.File;
import java.io.FileNotFoundException;
import java.io.IOException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** The server's directory is the module's, so these tests only read. */
class FileServerTest {
  private static Object ask(String operation, String name) {
    return new FileServer(true).receive(new Object[] {operation, name, new Object[0]});
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "./..",
        "./../pom.xml",
        "./src/../../pom.xml",
        "./.hearth/left-out",
        "././/.hearth-spark.properties"
      })
  void refusesPathOutsideTheJobsFiles(String name) {
    String message = assertInstanceOf(IOException.class, ask("exists", name)).getMessage();
    assertTrue(message.endsWith(" is not among the job's files"), message);
  }

  @Test
  void tellsNothingOfTheDiskInClientMode() {
    String pom = new File("pom.xml").getAbsolutePath();
    for (String name : new String[] {"./pom.xml", pom}) {
      Object[] request = {"exists", name, new Object[0]};
      assertInstanceOf(IOException.class, new FileServer(false).receive(request));
    }
    assertEquals(false, new SharedDisks(false).receive(new Object[] {"sees", pom}));
  }

  @Test
  void servesTheJobsFiles() {
    assertEquals(true, ask("exists", "./pom.xml"));
    assertEquals(false, ask("exists", "./a..b"));
    assertTrue(assertInstanceOf(FileServer.Status.class, ask("status", ".")).isDirectory);
  }

  @ParameterizedTest
  @ValueSource(strings = {"./absent", "./pom.xml/below"})
  void reportsMissingFileAsHadoopDoes(String name) {
    assertInstanceOf(FileNotFoundException.class, ask("status", name));
  }
}
