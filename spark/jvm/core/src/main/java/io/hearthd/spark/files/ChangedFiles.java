package io.hearthd.spark.files;

import com.fasterxml.jackson.databind.ObjectMapper;
import io.hearthd.spark.Directories;
import java.io.File;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.Paths;
import java.nio.file.StandardCopyOption;
import java.nio.file.attribute.FileTime;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.zip.ZipEntry;
import java.util.zip.ZipFile;
import org.apache.commons.io.FileUtils;

/**
 * Finds the files of a job's project that have changed in the driver's directory, so that UDFs do
 * not read the versions that were sent (ADR 0045). Each executor asks once for each stage, and
 * passes the response to changes.py.
 */
final class ChangedFiles {
  static final File ARCHIVE = Directories.own(".hearth-project.zip");

  private final long sinceMs;
  private final Map<String, ZipEntry> sent = new HashMap<>();

  /** The directories that were sent, and the results of kindOf for the files. */
  private final Set<String> directories = new HashSet<>();

  private final Set<String> kinds = new HashSet<>();

  /** The ctime at which each file that was written again has had its original content. */
  private final Map<String, FileTime> equalAt = new HashMap<>();

  /** Says whether each file still exists. It only grows, because executors discard their copies. */
  private final Map<String, Boolean> changed = new TreeMap<>();

  private int scannedStage = -1;
  private String response;

  /** The archive was extracted before sinceMs, and the program has started after that. */
  ChangedFiles(long sinceMs) throws IOException {
    this.sinceMs = sinceMs;
    try (ZipFile archive = new ZipFile(ARCHIVE)) {
      for (ZipEntry entry : Collections.list(archive.entries())) {
        String name = entry.getName();
        if (name.startsWith(".hearth/")) {
          continue;
        }
        if (entry.isDirectory()) {
          directories.add(name);
        } else {
          sent.put(name, entry);
          kinds.add(kindOf(name));
        }
      }
    }
  }

  /**
   * Returns the changes as JSON. Spark numbers the stages as the program submits them, so a scan
   * for one stage has seen all that the program did before the lower ones.
   */
  synchronized String before(int stage) throws IOException {
    if (stage > scannedStage) {
      scan();
      response = new ObjectMapper().writeValueAsString(changed);
      scannedStage = stage;
    }
    return response;
  }

  private void scan() throws IOException {
    for (ZipEntry entry : sent.values()) {
      if (!changed.containsKey(entry.getName()) && differs(entry)) {
        changed.put(entry.getName(), true);
      }
    }
    for (String directory : directories) {
      findNewFiles(directory);
    }
    // Without its old files, a dataset that Spark has overwritten would look empty to a UDF.
    changed.replaceAll(
        (name, unused) -> new File(name).exists() || JobDirectory.CURRENT.datasetOf(name) != null);
  }

  private boolean differs(ZipEntry entry) {
    File file = new File(entry.getName());
    try {
      FileTime ctime = ctimeOf(file);
      if (ctime.toMillis() < sinceMs || ctime.equals(equalAt.get(entry.getName()))) {
        return false;
      }
      if (file.length() != entry.getSize() || FileUtils.checksumCRC32(file) != entry.getCrc()) {
        return true;
      }
      equalAt.put(entry.getName(), ctime);
      return false;
    } catch (IOException | IllegalArgumentException e) { // it is gone, or is now a directory
      return true;
    }
  }

  /**
   * Finds the files that a UDF would miss when it lists a directory: those that resemble their
   * siblings. Other new files stay absent on executors, because a UDF may test for a cache and then
   * fill it. So do those at the top, where SparkContext.addFile may need the name.
   */
  private void findNewFiles(String directory) {
    String[] bases = new File(directory).list();
    for (String base : bases == null ? new String[0] : bases) {
      String name = directory + base;
      boolean isKnown =
          sent.containsKey(name) || directories.contains(name + "/") || changed.containsKey(name);
      if (isKnown || Names.isHidden(base)) {
        continue;
      }
      if (base.contains("=") && new File(name).isDirectory()) {
        findNewFiles(name + "/");
      } else if (kinds.contains(kindOf(name)) && new File(name).isFile()) {
        changed.put(name, true);
      }
    }
  }

  /** Returns the directory of a file, without any partitions, and its extension. */
  private static String kindOf(String name) {
    int base = name.lastIndexOf('/') + 1;
    int dot = name.lastIndexOf('.');
    return name.substring(0, base).replaceAll("[^/]*=[^/]*/", "")
        + (dot > base ? name.substring(dot) : "");
  }

  /** Unlike the mtime, a copy or a rename cannot leave this in the past. */
  static FileTime ctimeOf(File file) throws IOException {
    return (FileTime) Files.getAttribute(file.toPath(), "unix:ctime");
  }

  /** Gives a response to the Python processes of this executor. */
  static void publish(String response) throws IOException {
    Path list = Paths.get(".hearth-project", ".hearth", "changed");
    Path partial = list.resolveSibling("changed.new");
    Files.write(partial, response.getBytes(StandardCharsets.UTF_8));
    Files.move(partial, list, StandardCopyOption.ATOMIC_MOVE);
  }
}
