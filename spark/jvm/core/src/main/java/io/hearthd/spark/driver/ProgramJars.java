package io.hearthd.spark.driver;

import io.hearthd.spark.shim.Shims;
import java.io.File;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.hadoop.conf.Configuration;
import org.apache.spark.SparkConf;
import org.apache.spark.util.DependencyUtils;
import org.apache.spark.util.MutableURLClassLoader;

/**
 * Applies a Python program's own spark.jars and spark.jars.packages. On a laptop, the program's
 * builder starts the JVM and passes them to SparkSubmit. In a job, SparkSubmit has already run.
 *
 * <p>The program's entries add to the submitted ones. Where both name the same jar or package, the
 * submitted one stays, because the driver may have loaded its classes.
 */
final class ProgramJars {
  private static final String JARS = "spark.jars";
  private static final String PACKAGES = "spark.jars.packages";
  private static final String EXCLUDES = "spark.jars.excludes";
  private static final String REPOSITORIES = "spark.jars.repositories";

  private final SparkConf submitted;
  private final MutableURLClassLoader loader;

  // These outlast a SparkContext, as they do on a laptop, where they become system properties.

  /** The locations of the jars on the driver's class path, by file name. */
  private final Map<String, String> jars = new LinkedHashMap<>();

  /** The coordinates of the packages that the driver has, by artifact. */
  private final Map<String, String> packages = new LinkedHashMap<>();

  /** The jars of the program's packages. They may hold Python modules, as Delta Lake's does. */
  private final List<String> packageJars = new ArrayList<>();

  ProgramJars(SparkConf submitted, MutableURLClassLoader loader) {
    this.submitted = submitted;
    this.loader = loader;
    entries(submitted, JARS).forEach(jar -> jars.put(fileName(jar), jar));
    entries(submitted, PACKAGES).forEach(name -> packages.put(artifact(name), name));
  }

  /** Changes the properties with which the program is about to start a SparkContext. */
  synchronized void apply(SparkConf conf) {
    addJars(conf);
    addPackages(conf);
    if (!jars.isEmpty()) {
      conf.set(JARS, String.join(",", jars.values()));
    }
    if (packageJars.isEmpty()) {
      return;
    }
    // SparkSubmit lists a package's jars in these too, and PySpark puts them on its path.
    for (String list : new String[] {"spark.files", "spark.submit.pyFiles"}) {
      Set<String> files = new LinkedHashSet<>(entries(conf, list));
      files.addAll(packageJars);
      conf.set(list, String.join(",", files));
    }
  }

  private void addJars(SparkConf conf) {
    List<String> wanted = entries(conf, JARS);
    wanted.removeIf(jar -> jars.containsKey(fileName(jar)));
    if (wanted.isEmpty()) {
      return;
    }
    Configuration hadoop = Shims.storage().hadoopConf(conf);
    File downloads = new File(ClusterSubmit.DOWNLOADS, "jars");
    for (String jar : split(DependencyUtils.resolveGlobPaths(String.join(",", wanted), hadoop))) {
      if (!jars.containsKey(fileName(jar))) {
        downloads.mkdirs();
        String local = DependencyUtils.downloadFile(jar, downloads, conf, hadoop);
        DependencyUtils.addJarsToClassPath(local, loader);
        jars.put(fileName(jar), jar);
      }
    }
  }

  private void addPackages(SparkConf conf) {
    List<String> wanted = missingPackages(conf);
    if (wanted.isEmpty()) {
      return;
    }
    for (String jar : resolve(wanted, conf)) {
      if (jars.putIfAbsent(fileName(jar), jar) == null) {
        DependencyUtils.addJarsToClassPath(jar, loader);
        packageJars.add(jar);
      }
    }
    wanted.forEach(name -> packages.put(artifact(name), name));
  }

  /** Returns the program's packages, except those that the job has or its submission excludes. */
  List<String> missingPackages(SparkConf conf) {
    List<String> missing = new ArrayList<>();
    for (String name : entries(conf, PACKAGES)) {
      String present = packages.get(artifact(name));
      if (present == null && !entries(submitted, EXCLUDES).contains(withoutVersion(name))) {
        missing.add(name);
      } else if (present != null && !present.equals(name)) {
        Differences.warn("the job already has " + present + ", so it does not get " + name);
      }
    }
    return missing;
  }

  private List<String> resolve(List<String> names, SparkConf conf) {
    try {
      return Shims.sequences()
          .resolvePackages(
              String.join(",", names),
              withSubmitted(conf, EXCLUDES),
              withSubmitted(conf, REPOSITORIES),
              conf.get("spark.jars.ivy", null),
              conf.getOption("spark.jars.ivySettings"));
    } catch (RuntimeException e) {
      // The job's reason quotes the innermost cause, so this exception has none.
      throw new IllegalArgumentException(
          "cannot get the program's packages, which --packages and --exclude-packages override: "
              + e.getMessage());
    }
  }

  /** Returns the entries of the program and the submission, or null if there are none. */
  private String withSubmitted(SparkConf conf, String list) {
    Set<String> all = new LinkedHashSet<>(entries(conf, list));
    all.addAll(entries(submitted, list));
    return all.isEmpty() ? null : String.join(",", all);
  }

  private static List<String> entries(SparkConf conf, String list) {
    return split(conf.get(list, ""));
  }

  private static List<String> split(String list) {
    List<String> entries = new ArrayList<>();
    for (String entry : list.split(",")) {
      if (!entry.trim().isEmpty()) {
        entries.add(entry.trim());
      }
    }
    return entries;
  }

  /** Executors keep all jars in one directory, so Spark refuses two with the same name. */
  private static String fileName(String location) {
    return location.substring(location.lastIndexOf('/') + 1);
  }

  private static String withoutVersion(String coordinate) {
    return coordinate.replaceFirst(":[^:]*$", "");
  }

  /** Also drops the versions of Spark and Scala, as in io.delta:delta-spark_4.1_2.13:4.4.1. */
  private static String artifact(String coordinate) {
    return withoutVersion(coordinate).replaceFirst("([-_]\\d+\\.\\d+)?_2\\.\\d+$", "");
  }
}
