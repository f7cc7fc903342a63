import org.apache.spark.Dependency;
import org.apache.spark.api.python.PythonRDD;
import org.apache.spark.rdd.MapPartitionsRDD;
import org.apache.spark.rdd.ParallelCollectionRDD;
import org.apache.spark.rdd.RDD;
import org.apache.spark.util.SizeEstimator;
import scala.collection.Iterator;

/**
 * Recognizes the RDD behind createDataFrame(a_list) of classic PySpark, for which Spark SQL knows
 * no size. That RDD is a parallelized list, one Python step that only pickles the rows again, and
 * the JVM's conversions. In a release that builds it differently, nothing is recognized.
 */
class HearthPythonList {
  /** The JVM unpickles the rows, makes arrays of them, and applies the schema. */
  private static final int CONVERSIONS = 3;

  /** Returns the bytes that the list takes, or Long.MAX_VALUE if rows is any other RDD. */
  static long sizeOf(RDD rows) {
    for (int step = 0; step < CONVERSIONS && rows instanceof MapPartitionsRDD; step++) {
      rows = parentOf(rows);
    }
    if (!(rows instanceof PythonRDD) || !(parentOf(rows) instanceof ParallelCollectionRDD)) {
      return Long.MAX_VALUE;
    }
    // PySpark joins consecutive steps with pipeline_func, so without it there is no user's step.
    String function = pickledFunction(rows);
    if (!function.contains("_reserialize") || function.contains("pipeline_func")) {
      return Long.MAX_VALUE;
    }
    return SizeEstimator.estimate(
        HearthReflection.get(parentOf(rows), ParallelCollectionRDD.class, "data"));
  }

  private static RDD parentOf(RDD rows) {
    Object dependencies = HearthReflection.call(rows, "dependencies");
    return ((Dependency) HearthReflection.call(dependencies, "head")).rdd();
  }

  /** Returns one character for each byte. The pickle has the name of each function in it. */
  private static String pickledFunction(RDD python) {
    Object function = HearthReflection.get(python, PythonRDD.class, "func");
    Object command = HearthReflection.call(function, "command");
    StringBuilder text = new StringBuilder();
    Iterator bytes = (Iterator) HearthReflection.call(command, "iterator");
    while (bytes.hasNext()) {
      text.append((char) ((Byte) bytes.next()).byteValue());
    }
    return text.toString();
  }
}
