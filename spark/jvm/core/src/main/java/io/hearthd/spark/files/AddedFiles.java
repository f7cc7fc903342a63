package io.hearthd.spark.files;

import io.hearthd.spark.Directories;
import java.io.File;
import java.io.IOException;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.Paths;
import java.nio.file.StandardCopyOption;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import org.apache.commons.io.FileUtils;
import org.apache.spark.SparkFiles;

/**
 * Does for the files of --files what ChangedFiles does for a project. Each executor fetches such a
 * file once, so after the driver has changed it, a task could read either version.
 */
final class AddedFiles {
  /**
   * A regular file that not even root can read. A program may take a missing file for a default.
   */
  private static final Path UNREADABLE = Paths.get("/proc/self/clear_refs");

  /** For each unchanged file, the ctime at which it was last compared, or null. */
  private final Map<String, Object> unchangedAt = new HashMap<>();

  private final Set<String> changed = new TreeSet<>();

  /** Takes the value of spark.files with which the job was submitted. */
  AddedFiles(String submitted) {
    for (String entry : submitted.split(",")) {
      if (!entry.startsWith("file:")) { // SparkSubmit has turned each local path into a URI
        continue;
      }
      String name = new File(URI.create(entry).getPath()).getName();
      if (!name.startsWith(".hearth") && Directories.own(name).isFile()) {
        unchangedAt.put(name, null);
      }
    }
  }

  synchronized boolean isEmpty() {
    return unchangedAt.isEmpty();
  }

  /** Returns the names of the files that the driver has rewritten. */
  synchronized String[] changed() throws IOException {
    for (Map.Entry<String, Object> entry : unchangedAt.entrySet()) {
      File file = Directories.own(entry.getKey());
      if (changed.contains(entry.getKey()) || !file.isFile()) {
        continue;
      }
      File copy = new File(SparkFiles.get(entry.getKey())); // as it was when Spark started
      Object ctime = ChangedFiles.ctimeOf(file);
      if (!ctime.equals(entry.setValue(ctime))
          && copy.isFile()
          && !FileUtils.contentEquals(file, copy)) {
        changed.add(entry.getKey());
        System.err.println("WARNING: Hearth: " + refusal(entry.getKey()));
      }
    }
    return changed.toArray(new String[0]);
  }

  private static String refusal(String name) {
    return "the driver has changed '"
        + name
        + "' of --files, so tasks can no longer read it; load it in the driver and let the UDF use"
        + " that variable, or keep the file on shared storage";
  }

  /** Replaces an executor's copy with the empty, write-only file that changes.py also uses. */
  static void withdraw(String name) throws IOException {
    Path copy = Paths.get(SparkFiles.get(name));
    Path standIn =
        Files.createTempFile(
            copy.getParent(),
            ".hearth-",
            "",
            PosixFilePermissions.asFileAttribute(PosixFilePermissions.fromString("-w-------")));
    Files.move(standIn, copy, StandardCopyOption.ATOMIC_MOVE);
    if (Files.isReadable(copy)) { // root would read no bytes, and notice nothing
      Files.delete(copy);
      Files.createSymbolicLink(copy, UNREADABLE);
    }
  }
}
