import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.*;

/**
 * The local file system of a driver with a project. It refuses to list a directory or expand a glob
 * if a part of the result stayed on the user's machine, because Spark would take the rest for the
 * whole input (ADR 0045).
 */
public class HearthProjectFileSystem extends LocalFileSystem {
  private static final String DIR = new File("").getAbsolutePath() + "/";
  private static final File LEFT_OUT = new File(".hearth/left-out");

  /** The left-out paths that no longer matter, because the program has deleted their directory. */
  private static final Set DELETED = ConcurrentHashMap.newKeySet();

  /** The file system that this one has replaced, which is Hive's in most builds of Spark. */
  private FileSystem original;

  /** Replaces the instance in Hadoop's cache. A property would also reach the executors. */
  static void install(Configuration conf) throws IOException {
    boolean getsProjectLater = new File(".hearth-connect.java").exists();
    boolean needed = LEFT_OUT.length() > 0L || getsProjectLater;
    if (!needed || conf.get("fs.file.impl") != null) {
      return;
    }
    FileSystem original = FileSystem.getLocal(conf);
    if (original instanceof HearthProjectFileSystem) {
      return;
    }
    original.close(); // for a local file system, this only removes it from the cache
    Configuration own = new Configuration(conf);
    own.set("fs.file.impl", "HearthProjectFileSystem");
    FileSystem cached = FileSystem.getLocal(own);
    if (!(cached instanceof HearthProjectFileSystem)) {
      throw new IOException("another thread is using the local file system");
    }
    ((HearthProjectFileSystem) cached).original = original;
  }

  public FileStatus[] listStatus(Path path) throws IOException {
    checkComplete(missingAt(path, false));
    return super.listStatus(path);
  }

  public RemoteIterator listLocatedStatus(Path path) throws IOException {
    checkComplete(missingAt(path, false));
    return super.listLocatedStatus(path);
  }

  public FileStatus[] globStatus(Path pattern) throws IOException {
    checkComplete(missingAt(pattern, true));
    return original.globStatus(makeQualified(pattern)); // it lists more than the pattern matches
  }

  public FileStatus[] globStatus(Path pattern, PathFilter filter) throws IOException {
    checkComplete(missingAt(pattern, true));
    return original.globStatus(makeQualified(pattern), filter);
  }

  public boolean rename(Path from, Path to) throws IOException {
    return original.rename(makeQualified(from), makeQualified(to));
  }

  public boolean delete(Path path, boolean recursive) throws IOException {
    if (recursive && exists(path)) {
      DELETED.addAll(missingAt(path, false));
    }
    return super.delete(path, recursive);
  }

  private static void checkComplete(List missing) throws IOException {
    if (!missing.isEmpty()) {
      throw new IOException(
          String.format(
              "'%s' was not sent with the project, so this input is incomplete; use --include"
                  + " (include= in Python), or shared storage",
              new Object[] {missing.get(0)}));
    }
  }

  /** Returns the left-out paths that belong to a path, and that the program has not written. */
  private List missingAt(Path path, boolean isGlob) throws IOException {
    List missing = new ArrayList();
    String absolute = pathToFile(path).getPath();
    if (!(absolute + "/").startsWith(DIR) || !LEFT_OUT.exists()) {
      return missing;
    }
    for (Object line : Files.readAllLines(LEFT_OUT.toPath())) {
      String name = (String) line;
      boolean matters = !name.isEmpty() && !DELETED.contains(name);
      if (matters && belongsTo(DIR + name, absolute, isGlob) && !new File(name).exists()) {
        missing.add(name);
      }
    }
    return missing;
  }

  private static boolean belongsTo(String leftOut, String path, boolean isGlob) throws IOException {
    String[] names = leftOut.split("/");
    if (!isGlob) {
      return isBelow(names, path.split("/"), false);
    }
    for (Object alternative : GlobExpander.expand(path)) {
      String[] pattern = ((String) alternative).split("/");
      boolean deepEnough = leftOut.endsWith("/") || names.length >= pattern.length;
      if (deepEnough && isBelow(names, pattern, true)) {
        return true;
      }
    }
    return false;
  }

  /** A glob may also reach into a directory that was left out. Spark skips hidden files. */
  private static boolean isBelow(String[] names, String[] parent, boolean isGlob) {
    for (int i = 0; i < names.length; i++) {
      String name = names[i];
      if (i < parent.length && name.equals(parent[i])) {
        continue;
      }
      boolean hidden = name.startsWith(".") || (name.startsWith("_") && !name.contains("="));
      boolean matches = i >= parent.length || (isGlob && new GlobPattern(parent[i]).matches(name));
      if (hidden || !matches) {
        return false;
      }
    }
    return isGlob || names.length >= parent.length;
  }
}
