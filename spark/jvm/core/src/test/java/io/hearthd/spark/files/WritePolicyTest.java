package io.hearthd.spark.files;

import static java.util.Arrays.asList;
import static org.junit.jupiter.api.Assertions.assertEquals;

import io.hearthd.spark.files.Write.Kind;
import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class WritePolicyTest {
  /** The columns of the table. */
  private static final Kind[] KINDS = {
    Kind.CREATE,
    Kind.OVERWRITE,
    Kind.PARTIAL_OVERWRITE,
    Kind.APPEND,
    Kind.IGNORE,
    Kind.STREAM,
    Kind.CHECKPOINT_OF_LASTING,
    Kind.CHECKPOINT_OF_FUNCTION,
    Kind.CHECKPOINT,
    Kind.FILES,
    Kind.DELETE
  };

  /** Each result of the table, after the text that its error has. */
  private static final String[] RESULTS = {
    "outside the cluster's copy:out",
    "your Python cannot see it:rel",
    "ends with this job:end",
    "is read-only:r/o",
    "your directory 'data' was not sent:dir",
    "was not sent with the project:uns"
  };

  @TempDir File application;

  /** The submitter has the directory data. With a project, ignored/part was left out instead. */
  private JobDirectory directory(String job) throws IOException {
    File root =
        Files.createDirectories(application.toPath().resolve("0/.hearth")).getParent().toFile();
    Files.write(new File(root, ".hearth/left-out").toPath(), asList("ignored/", "ignored/part"));
    JobDirectory directory = new JobDirectory(root, root);
    if (job.startsWith("notebook")) {
      directory.serveNotebooks();
    } else {
      Files.write(new File(root, ".hearth-unsent").toPath(), asList("adf3f363"));
    }
    if (!job.equals("client")) {
      directory.watch(job.endsWith("scratch"), job.equals("read-only"), name -> null);
    }
    return directory;
  }

  private Write write(Kind kind, String path) {
    String absolute = application.toPath().resolve("0").resolve(path).normalize().toString();
    return new Write(kind, absolute, path.endsWith("table"), null);
  }

  private static String result(Write write, JobDirectory directory) {
    Throwable refusal = WritePolicy.refusal(write, directory);
    if (refusal == null) {
      return WritePolicy.needsSharedDisk(write, directory) ? "dsk" : "ok";
    }
    return Stream.of(RESULTS)
        .map(result -> result.split(":"))
        .filter(result -> refusal.getMessage().contains(result[0]))
        .map(result -> result[1])
        .findFirst()
        .orElse(refusal.getMessage());
  }

  /** "dsk" means that the write may start if all executors see the path. */
  @ParameterizedTest
  @CsvSource({
    // The mode:                   create, overwrite, partial, append, ignore; then stream,
    // the checkpoints of lasting output, a function and temporary output; files, delete.
    "job,              new,        ok  ok  ok  ok  ok   ok  end end ok   ok  ok",
    "job,              data/h,     ok  ok  dir dir dir  ok  end end ok   ok  ok",
    "job,              data/table, ok  ok  ok  ok  ok   ok  end end ok   ok  ok",
    "job,              ignored,    uns ok  uns uns uns  uns end end uns  uns ok",
    "job,              ../new,     out out out out out  out out out out  out ok",
    "job,              /nfs/new,   dsk dsk dsk dsk dsk  dsk dsk dsk ok   dsk dsk",
    "scratch,          new,        ok  ok  ok  ok  ok   ok  end ok  ok   ok  ok",
    "scratch,          data/h,     ok  ok  ok  ok  ok   ok  end ok  ok   ok  ok",
    "scratch,          ignored,    uns ok  uns uns uns  uns end uns uns  uns ok",
    "read-only,        new,        r/o r/o r/o r/o r/o  r/o end end r/o  r/o r/o",
    "read-only,        table,      r/o r/o r/o r/o r/o  r/o end end r/o  r/o r/o",
    "read-only,        .hearth-x,  ok  ok  ok  ok  ok   ok  ok  ok  ok   ok  ok",
    "read-only,        /nfs/new,   dsk dsk dsk dsk dsk  dsk dsk dsk ok   dsk dsk",
    "notebook,         new,        rel rel rel rel rel  rel rel rel rel  rel rel",
    "notebook,         table,      ok  ok  ok  ok  ok   ok  end end ok   ok  ok",
    "notebook,         /nfs/new,   dsk dsk dsk dsk dsk  dsk dsk dsk ok   dsk dsk",
    "notebook-scratch, new,        ok  ok  ok  ok  ok   ok  end ok  ok   ok  ok",
    "notebook-scratch, ignored,    uns ok  uns uns uns  uns end uns uns  uns ok",
    "client,           new,        dsk dsk dsk dsk dsk  dsk ok  ok  ok   dsk dsk",
  })
  void table(String job, String path, String want) throws IOException {
    assertEquals(Kind.values().length, KINDS.length);
    JobDirectory directory = directory(job);
    List<String> got = new ArrayList<>();
    for (Kind kind : KINDS) {
      got.add(result(write(kind, path), directory));
    }
    assertEquals(asList(want.split(" +")), got);
  }

  @Test
  void appendMayFollowWhatThisRunHasReplaced() throws IOException {
    JobDirectory directory = directory("job");
    directory.noteWrite(write(Kind.OVERWRITE, "data/a"));
    directory.noteWrite(write(Kind.CREATE, "data/b/day=1"));
    directory.noteWrite(write(Kind.FILES, "data/c"));
    assertEquals("ok", result(write(Kind.APPEND, "data/a/day=1"), directory));
    assertEquals("dir", result(write(Kind.APPEND, "data/b"), directory));
    assertEquals("dir", result(write(Kind.APPEND, "data/c"), directory));
  }
}
