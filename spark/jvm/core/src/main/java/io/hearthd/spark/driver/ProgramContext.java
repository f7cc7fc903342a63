package io.hearthd.spark.driver;

import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.api.java.JavaSparkContext;
import org.apache.spark.util.MutableURLClassLoader;
import py4j.reflection.ClassLoadingStrategy;
import py4j.reflection.ReflectionUtil;

/**
 * The JavaSparkContext of a Python program in cluster mode. It applies the program's master and
 * jars just before the context starts, which is earlier than Spark loads a plugin.
 *
 * <p>PySpark asks Py4J for the classes JavaSparkContext and SparkConf by their simple names, and
 * Py4J lets an application choose how names are resolved. That covers every way to start a context,
 * in any thread, and also in child processes such as a notebook's kernel.
 */
public final class ProgramContext extends JavaSparkContext {
  // These are set before Python starts.
  private static volatile LocalMaster master;
  private static volatile ProgramJars jars;

  public ProgramContext(SparkConf conf) {
    super(prepare(conf));
  }

  /** For programs that wrap a context through Py4J. */
  public ProgramContext(SparkContext context) {
    super(context);
  }

  private static SparkConf prepare(SparkConf conf) {
    jars.apply(conf); // first, because a failed download is no reason to offer a local master
    master.apply(conf);
    return conf;
  }

  /** It must be called by the thread that SparkSubmit has given the application's class loader. */
  static void install(SparkConf submitted, LocalMaster localMaster) {
    ClassLoader loader = Thread.currentThread().getContextClassLoader();
    master = localMaster;
    jars = new ProgramJars(submitted, (MutableURLClassLoader) loader);
    ReflectionUtil.setClassLoadingStrategy(new Names(ReflectionUtil.getClassLoadingStrategy()));
  }

  /** PySpark reads sc.master from this before the context starts. */
  public static final class Conf extends SparkConf {
    private static final long serialVersionUID = 1L;

    public Conf() {}

    public Conf(boolean loadDefaults) {
      super(loadDefaults);
    }

    @Override
    public SparkConf set(String key, String value) {
      boolean isMaster = LocalMaster.MASTER.equals(key) && value != null;
      return super.set(key, isMaster ? master.translate(value) : value);
    }
  }

  private static final class Names implements ClassLoadingStrategy {
    private final ClassLoadingStrategy others;

    Names(ClassLoadingStrategy others) {
      this.others = others;
    }

    @Override
    public Class<?> classForName(String name) throws ClassNotFoundException {
      switch (name) {
        case "JavaSparkContext":
          return ProgramContext.class;
        case "SparkConf":
          return Conf.class;
        default:
          return others.classForName(name);
      }
    }

    @Override
    public ClassLoader getClassLoader() {
      return others.getClassLoader();
    }
  }
}
