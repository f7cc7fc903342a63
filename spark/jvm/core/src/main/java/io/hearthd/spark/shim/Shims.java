package io.hearthd.spark.shim;

import io.hearthd.spark.TestedSeries;
import java.util.ArrayList;
import java.util.List;

/**
 * Chooses, for each group of calls whose signatures differ between builds of Spark, the shim that
 * links to this build. The groups are independent: Spark 3.5 for Scala 2.13 takes its Sequences
 * from the module for Spark 4, and its Storage from the module for Spark 3.
 *
 * <p>A shim resolves all of its calls in its constructor, which throws a LinkageError if one is
 * missing. The methods here throw an IllegalStateException if no shim links.
 */
public final class Shims {
  private static final String[] PACKAGES = {
    "io.hearthd.spark.shim.spark4", "io.hearthd.spark.shim.spark3"
  };

  private static Sequences sequences;
  private static Storage storage;

  private Shims() {}

  /** Links all shims, so that no later call can fail for the lack of one. */
  public static void link() {
    sequences();
    storage();
  }

  public static synchronized Sequences sequences() {
    if (sequences == null) {
      sequences = firstThatLinks(Sequences.class, PACKAGES);
    }
    return sequences;
  }

  public static synchronized Storage storage() {
    if (storage == null) {
      storage = firstThatLinks(Storage.class, PACKAGES);
    }
    return storage;
  }

  /**
   * Returns the name of the History Server's servlet filter. Spark 4 has moved to Jakarta's API.
   */
  public static String historyFilter() {
    String series = TestedSeries.installedVersion().startsWith("3.") ? "spark3" : "spark4";
    return "io.hearthd.spark.shim." + series + ".HistoryFilter";
  }

  static <T> T firstThatLinks(Class<T> group, String... packages) {
    List<Throwable> failures = new ArrayList<>();
    for (String name : packages) {
      try {
        Class<?> shim = Class.forName(name + "." + group.getSimpleName() + "Shim");
        return group.cast(shim.getConstructor().newInstance());
      } catch (ReflectiveOperationException | LinkageError e) {
        failures.add(e.getCause() == null ? e : e.getCause());
      }
    }
    throw new IllegalStateException("no shim links: " + failures);
  }
}
