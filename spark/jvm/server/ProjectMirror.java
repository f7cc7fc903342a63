import java.io.File;
import java.io.IOException;
import java.nio.file.CopyOption;
import java.nio.file.Files;
import java.nio.file.StandardCopyOption;
import java.nio.file.attribute.FileAttribute;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import org.apache.commons.io.FileUtils;
import org.apache.spark.SparkFiles;

/**
 * Keeps a copy of the notebook's project in the working directory of its Spark Connect server,
 * where Spark resolves relative paths and runs foreachBatch functions. It applies only the
 * differences between two versions of the project, so what queries have written there remains.
 */
class ProjectMirror {
  private static final String ARCHIVE = ".hearth-project";

  /** The checksum of each entry in the last version, by path. That of a directory ends in /. */
  private static final Map mirrored = new HashMap();

  /** For each dataset that a notebook has downloaded, the checksums of its files at that time. */
  private static final Map fetched = new HashMap();

  private static final Set knownSessions = new HashSet();

  /** Notes that the notebook's machine now has a directory that a query has written. */
  static synchronized void noteFetched(String dataset) throws IOException {
    fetched.put(dataset + "/", checksumsOf(dataset + "/"));
  }

  /** Copies the archive that a session has added, and reports whether any file has changed. */
  static synchronized boolean update(String session) throws IOException {
    File source = new File(SparkFiles.getRootDirectory(), UUID.fromString(session) + "/" + ARCHIVE);
    Map wanted = new HashMap();
    addChecksums(source, "", wanted);
    List leftOut = Files.readAllLines(new File(source, ".hearth/left-out").toPath());
    for (Object path : leftOut) {
      // Spark unpacks no empty directory. HearthProjectFileSystem must see an overwrite delete it.
      String parent = new File((String) path).getParent();
      if (parent != null) {
        wanted.put(parent + "/", Long.valueOf(0L));
      }
    }
    settleFetched(leftOut, wanted, knownSessions.add(session));
    boolean changed = !wanted.equals(mirrored);
    for (Object path : mirrored.keySet().toArray()) {
      if (!wanted.containsKey(path)) {
        File file = new File((String) path);
        while (file != null && file.delete()) { // also the directories that this leaves empty
          file = file.getParentFile();
        }
        mirrored.remove(path);
      }
    }
    for (Object path : wanted.keySet()) {
      File target = new File((String) path).getAbsoluteFile();
      if (((String) path).endsWith("/")) {
        FileUtils.forceMkdir(target);
      } else if (!wanted.get(path).equals(mirrored.get(path))) {
        replace(target, new File(source, (String) path));
      }
      mirrored.put(path, wanted.get(path));
    }
    if (!new File(ARCHIVE).exists()) { // PYTHONPATH leads through it
      Files.createSymbolicLink(
          new File(ARCHIVE).toPath(), new File(".").toPath(), new FileAttribute[0]);
    }
    return changed;
  }

  /**
   * Chooses one copy of each fetched dataset, because a mixture would lose or repeat rows. The
   * archive's copy wins, even if the user has deleted it. The server's copy stays if the archive is
   * older than the download or has left the dataset out, or if a later write was not downloaded.
   */
  private static void settleFetched(List leftOut, Map wanted, boolean isNew) throws IOException {
    for (Object key : fetched.keySet().toArray()) {
      String dataset = (String) key;
      removeBelow(dataset, mirrored);
      boolean wasSent = isNew && !overlapsAny(dataset, leftOut);
      if (wasSent && checksumsOf(dataset).equals(fetched.get(dataset))) {
        FileUtils.deleteQuietly(new File(dataset));
        fetched.remove(dataset);
      } else {
        removeBelow(dataset, wanted);
      }
    }
  }

  private static boolean overlapsAny(String dataset, List paths) {
    for (Object entry : paths) {
      String path = (String) entry;
      if (path.startsWith(dataset) || (path.endsWith("/") && dataset.startsWith(path))) {
        return true;
      }
    }
    return false;
  }

  private static void removeBelow(String dataset, Map checksums) {
    for (Object path : checksums.keySet().toArray()) {
      if (((String) path).startsWith(dataset)) {
        checksums.remove(path);
      }
    }
  }

  private static Map checksumsOf(String dataset) throws IOException {
    Map checksums = new HashMap();
    if (new File(dataset).isDirectory()) {
      addChecksums(new File(dataset), dataset, checksums);
    }
    return checksums;
  }

  private static void addChecksums(File dir, String prefix, Map checksums) throws IOException {
    File[] files = dir.listFiles();
    if (files == null) {
      throw new IOException("cannot list " + dir);
    }
    for (File file : files) {
      String path = prefix + file.getName();
      if (file.isFile()) {
        checksums.put(path, Long.valueOf(FileUtils.checksumCRC32(file)));
      } else if (!file.getName().equals("__pycache__")) {
        addChecksums(file, path + "/", checksums);
      }
    }
  }

  /** Renames a copy, so that another notebook's query never reads half of a file. */
  private static void replace(File target, File source) throws IOException {
    CopyOption[] overwrite = {StandardCopyOption.REPLACE_EXISTING};
    File copy = new File(ARCHIVE + ".tmp");
    Files.copy(source.toPath(), copy.toPath(), overwrite);
    FileUtils.forceMkdirParent(target);
    if (target.isDirectory()) {
      FileUtils.deleteDirectory(target);
    }
    Files.move(copy.toPath(), target.toPath(), new CopyOption[] {StandardCopyOption.ATOMIC_MOVE});
  }
}
