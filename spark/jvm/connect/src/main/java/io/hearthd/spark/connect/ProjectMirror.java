package io.hearthd.spark.connect;

import io.hearthd.spark.Directories;
import io.hearthd.spark.files.Fetches;
import io.hearthd.spark.files.JobDirectory;
import io.hearthd.spark.files.Names;
import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.StandardCopyOption;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.NavigableMap;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.commons.io.FileUtils;
import org.apache.spark.SparkFiles;

/**
 * Keeps a copy of the notebook's project in the working directory of its Spark Connect server,
 * where Spark resolves relative paths and runs foreachBatch functions. Files go only this way. With
 * --chdir, the copy is in the server's own directory, and serves only to import modules.
 *
 * <p>It copies what has changed on the user's machine, and nothing else. So what Spark has written
 * stays, whichever notebook connects. It copies nothing while the user has changed a dataset of
 * which only the server has a part.
 *
 * <p>Notebooks describe a file as "SIZE MTIME", followed by " CRC32" if they know that. They
 * describe a directory, whose path ends with a slash, as "", and what they have deleted as null.
 */
final class ProjectMirror {
  private static final String ARCHIVE = ".hearth-project";
  private static final JobDirectory DIRECTORY = JobDirectory.CURRENT;

  /** The latest description of each path on the user's machine. */
  private static final NavigableMap<String, String> described = new TreeMap<>();

  /** The paths of which the server has the user's version, each with its mtime on the server. */
  private static final Map<String, Long> copies = new ConcurrentHashMap<>();

  /**
   * The result of the last copy. A user who then removes such a directory wants Spark's version.
   */
  private static Set<String> conflicts = Set.of();

  /** Counts the reports. */
  private static long version;

  private static long copiedVersion;

  private ProjectMirror() {}

  static boolean isCopy(String path) {
    return copies.containsKey(path);
  }

  static synchronized long copiedVersion() {
    return copiedVersion;
  }

  /** Notes the paths that have changed on the user's machine, so that queries refuse them. */
  static synchronized void report(Map<String, String> files) throws IOException {
    version++;
    for (Map.Entry<String, String> file : files.entrySet()) {
      String path = file.getKey();
      if (path.startsWith("/") || ("/" + path + "/").contains("/../")) {
        throw new IOException(path + " is not in the project");
      }
      String description = file.getValue();
      String before =
          description == null ? described.remove(path) : described.put(path, description);
      if (!isSame(before, description)) { // another notebook may have been first
        noteChange(path, description);
      }
    }
  }

  /** Compares two descriptions, of which only one may have a checksum. */
  private static boolean isSame(String a, String b) {
    if (a == null || b == null) {
      return a == b;
    }
    return (a + " ").startsWith(b + " ") || (b + " ").startsWith(a + " ");
  }

  private static void noteChange(String path, String description) throws IOException {
    if (path.endsWith("/") && description == null) {
      for (String file : filesAt(path.substring(0, path.length() - 1))) {
        if (conflicts.stream().noneMatch(dataset -> file.startsWith(dataset + "/"))) {
          DIRECTORY.markChanged(file, version);
        }
      }
    } else if (path.endsWith("/")) {
      return; // a program may create the directory for Spark's output
    } else if (isOnDisk(path, description)) {
      DIRECTORY.markEqual(path);
      if (description != null) {
        copies.put(path, Directories.own(path).lastModified());
      }
    } else {
      DIRECTORY.markChanged(path, version);
    }
  }

  /** Reports whether the server has this version, as it does after a download or a mere touch. */
  private static boolean isOnDisk(String path, String description) throws IOException {
    File file = Directories.own(path);
    if (description == null) {
      return !file.exists();
    }
    String[] fields = description.split(" ");
    if (!file.isFile() || !fields[0].equals(String.valueOf(file.length()))) {
      return false;
    }
    if (fields.length < 3) {
      return !isCopy(path); // Spark gives each of its data files a unique name
    }
    return fields[2].equals(String.valueOf(FileUtils.checksumCRC32(file)));
  }

  /**
   * Brings the directory up to date with the archive that a session has added. files describes the
   * whole project. If the user has changed datasets of Spark's, it only returns their names.
   */
  static synchronized Set<String> copy(String session, Map<String, String> files)
      throws IOException {
    File source = new File(SparkFiles.getRootDirectory(), UUID.fromString(session) + "/" + ARCHIVE);
    if (!source.isDirectory()) {
      throw new IOException("the session has no project");
    }
    Map<String, String> complete = new HashMap<>(files);
    for (String path : described.keySet()) {
      complete.putIfAbsent(path, null);
    }
    report(complete);
    for (String path : DIRECTORY.leftOutFiles()) {
      if (new File(source, path).isFile()) { // the user has edited .gitignore
        DIRECTORY.markChanged(path, version);
      }
    }
    Set<String> datasets = changedDatasets();
    conflicts = new TreeSet<>(datasets);
    conflicts.removeIf(ProjectMirror::hasOnlyCopies);
    if (!conflicts
        .isEmpty()) { // a mixture of the user's files and Spark's would lose or repeat rows
      return conflicts;
    }
    Fetches.begin(); // the copies are no output
    try {
      for (String dataset : datasets) {
        handOver(dataset);
      }
      copyChanges(source);
    } finally {
      Fetches.end();
    }
    // A download reads this list.
    Files.write(
        Files.createDirectories(Directories.own(".hearth").toPath()).resolve("left-out"),
        DIRECTORY.leftOutFiles());
    return conflicts;
  }

  /** Returns the datasets of Spark's in which, or in whose place, the user has changed a file. */
  private static Set<String> changedDatasets() {
    Set<String> datasets = new TreeSet<>();
    for (String path : DIRECTORY.pendingChanges()) {
      for (String file : Directories.own(path).isDirectory() ? filesAt(path) : Set.of(path)) {
        String dataset = DIRECTORY.isWatched() ? DIRECTORY.datasetOf(file) : markedDatasetOf(file);
        if (dataset != null && Names.belongsTo(file, dataset)) {
          datasets.add(dataset);
        }
      }
    }
    return datasets;
  }

  /** Reports whether the user has had all of a dataset, for example after a download. */
  private static boolean hasOnlyCopies(String dataset) {
    for (String file : filesAt(dataset)) {
      boolean isCopy = copies.getOrDefault(file, -1L) == Directories.own(file).lastModified();
      if (!isCopy && Names.belongsTo(file, dataset)) {
        return false;
      }
    }
    return true;
  }

  /** Lets copyChanges replace a dataset with the user's version, also Hadoop's checksums. */
  private static void handOver(String dataset) throws IOException {
    DIRECTORY.removeDataset(dataset);
    Set<String> files = filesAt(dataset);
    files.addAll(Names.within(described.navigableKeySet(), dataset));
    for (String file : files) {
      if (!file.endsWith("/")) {
        DIRECTORY.markChanged(file, version);
      }
    }
  }

  /** Returns the directory above a path that has the marker of a committed dataset, or null. */
  private static String markedDatasetOf(String path) {
    for (File dir = new File(path).getParentFile(); dir != null; dir = dir.getParentFile()) {
      if (Directories.own(dir + "/_SUCCESS").exists()
          || Directories.own(dir + "/_delta_log").exists()) {
        return dir.getPath();
      }
    }
    return null;
  }

  private static void copyChanges(File source) throws IOException {
    List<String> changes = DIRECTORY.pendingChanges();
    for (String path : changes) { // first, because a directory may take the place of a file
      if (!new File(source, path).isFile()) {
        delete(path);
      }
    }
    for (String path : changes) {
      boolean wasSent = new File(source, path).isFile();
      if (wasSent) {
        replace(Directories.own(path), new File(source, path));
        copies.put(path, Directories.own(path).lastModified());
      }
      DIRECTORY.setLeftOut(path, !wasSent && described.containsKey(path));
    }
    copiedVersion = version;
    DIRECTORY.markCopied(version);
    for (String path : described.keySet()) {
      if (path.endsWith("/")) {
        copyDirectory(new File(path).getPath());
      }
    }
    if (!Directories.own(ARCHIVE).exists()) { // PYTHONPATH leads through it
      Files.createSymbolicLink(Directories.own(ARCHIVE).toPath(), new File(".").toPath());
    }
    if (!changes.isEmpty()) {
      ConnectServer.refreshCaches();
    }
  }

  /** Spark unpacks no empty directory. One that an overwrite has removed must not come back. */
  private static void copyDirectory(String name) {
    File dir = Directories.own(name);
    if (DIRECTORY.datasetOf(name) == null && !DIRECTORY.isMissing(name)) {
      dir.mkdirs();
      copies.put(name + "/", dir.lastModified());
    }
  }

  /** Also deletes the directories that this leaves empty. */
  private static void delete(String path) {
    copies.remove(path);
    File file = new File(path);
    while (file != null && Directories.own(file.getPath()).delete()) {
      file = file.getParentFile();
    }
  }

  /** Renames a copy, so that another notebook's query never reads half of a file. */
  private static void replace(File target, File source) throws IOException {
    File copy = Directories.own(ARCHIVE + ".tmp");
    Files.copy(source.toPath(), copy.toPath(), StandardCopyOption.REPLACE_EXISTING);
    FileUtils.forceMkdirParent(target);
    if (target.isDirectory()) {
      FileUtils.deleteDirectory(target);
    }
    Files.move(copy.toPath(), target.toPath(), StandardCopyOption.ATOMIC_MOVE);
  }

  /** Returns the files on the server's disk that are at or below a name. */
  private static Set<String> filesAt(String name) {
    Set<String> files = new TreeSet<>();
    File file = Directories.own(name);
    if (file.isFile()) {
      files.add(name);
    } else if (file.isDirectory() && !Files.isSymbolicLink(file.toPath())) {
      for (String base : file.list()) {
        files.addAll(filesAt(name + "/" + base));
      }
    }
    return files;
  }
}
