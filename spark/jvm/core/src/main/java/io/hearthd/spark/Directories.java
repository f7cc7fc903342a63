package io.hearthd.spark;

import java.io.File;
import java.io.IOException;

/**
 * Tells apart the directories of a driver or an executor (ADR 0046). Without --chdir they are all
 * the working directory.
 *
 * <p>With --chdir, the working directory is the user's, and Hearth must put nothing there. So no
 * class may open one of Hearth's files, or a file that was sent, by a relative path.
 */
public final class Directories {
  private static final String NAMED_BY_WORKER = System.getenv("_HEARTH_OWN_DIR");

  /** The directory that the worker has made for this process. It has the logs and sent files. */
  public static final File OWN = findOwn();

  /** The top of the job's copy of its project, or OWN if there is none. */
  public static final File PROJECT =
      hasChdir() && own(".hearth-project").isDirectory() ? own(".hearth-project") : OWN;

  private Directories() {}

  /**
   * Reports whether the working directory is PROJECT and read-only. The worker starts such a
   * process like one with --chdir, so hasChdir is true as well.
   */
  public static boolean isReadOnly() {
    return System.getenv("HEARTH_DIR_READ_ONLY") != null;
  }

  /** Reports whether the working directory is not OWN, but the user's or a read-only one. */
  public static boolean hasChdir() {
    return NAMED_BY_WORKER != null;
  }

  /** Like the working directory, the result has no links, so that paths compare as text. */
  private static File findOwn() {
    File directory = new File(hasChdir() ? NAMED_BY_WORKER : "").getAbsoluteFile();
    try {
      return hasChdir() ? directory.getCanonicalFile() : directory;
    } catch (IOException e) {
      return directory;
    }
  }

  /** Returns the absolute path of an entry of OWN. */
  public static File own(String name) {
    return new File(OWN, name);
  }

  /** Returns the file that was sent under a name, by itself or in the project. It may not exist. */
  public static File sent(String name) {
    return own(name).exists() ? own(name) : new File(PROJECT, name);
  }
}
