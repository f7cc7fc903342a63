import java.io.File;
import java.io.IOException;
import java.nio.file.CopyOption;
import java.nio.file.Files;
import java.nio.file.StandardCopyOption;
import java.nio.file.attribute.FileAttribute;
import java.util.HashMap;
import java.util.Map;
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

  /** The checksum of each file in the last version, by relative path. */
  private static final Map mirrored = new HashMap();

  /** Copies the archive that a session has added, and reports whether any file has changed. */
  static synchronized boolean update(String session) throws IOException {
    File source = new File(SparkFiles.getRootDirectory(), UUID.fromString(session) + "/" + ARCHIVE);
    Map wanted = new HashMap();
    addChecksums(source, "", wanted);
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
      if (!wanted.get(path).equals(mirrored.get(path))) {
        replace(new File((String) path).getAbsoluteFile(), new File(source, (String) path));
        mirrored.put(path, wanted.get(path));
      }
    }
    if (!new File(ARCHIVE).exists()) { // PYTHONPATH leads through it
      Files.createSymbolicLink(
          new File(ARCHIVE).toPath(), new File(".").toPath(), new FileAttribute[0]);
    }
    return changed;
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
