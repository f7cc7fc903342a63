import java.util.Arrays;
import java.util.UUID;
import org.apache.spark.SparkContext;
import org.apache.spark.api.java.JavaSparkContext;
import org.apache.spark.deploy.PythonRunner;
import org.apache.spark.sql.SparkSession;
import org.codehaus.janino.SimpleCompiler;

/** A local job that loads the classes which most executors and drivers need. */
public class Training {
  public static void main(String[] args) {
    // All users trust the class cache, so none must be able to call this JVM.
    System.setProperty("spark.authenticate", "true");
    System.setProperty("spark.connect.authenticate.token", UUID.randomUUID().toString());
    System.setProperty("spark.connect.grpc.binding.address", "127.0.0.1");
    System.setProperty("spark.connect.grpc.binding.port", "0");
    System.setProperty("spark.sql.shuffle.partitions", "2");
    // Other work may starve this job.
    System.setProperty("spark.python.authenticate.socketTimeout", "5min");
    try {
      PythonRunner.main(new String[] {"training.py", ""});
    } catch (Exception e) { // the host may have no Python that suits this Spark
      e.printStackTrace();
    }
    SparkSession spark = SparkSession.builder().getOrCreate();
    new JavaSparkContext(spark.sparkContext())
        .parallelize(Arrays.asList(args), 2)
        .distinct()
        .count();
    spark.range(0L, 100L, 1L, 2).selectExpr(new String[] {"id % 7"}).distinct().count();
    if (!spark.version().startsWith("3.")) { // whose Connect server would ignore the token
      trainConnect(spark.sparkContext());
    }
    System.exit(0);
  }

  private static void trainConnect(SparkContext context) {
    try {
      Class service = Class.forName("org.apache.spark.sql.connect.service.SparkConnectService");
      service
          .getMethod("start", new Class[] {SparkContext.class})
          .invoke(null, new Object[] {context});
      ((Runnable)
              new SimpleCompiler(".hearth-warm-up.java")
                  .getClassLoader()
                  .loadClass("WarmUp")
                  .newInstance())
          .run();
    } catch (Exception e) { // a custom build may lack Spark Connect
      e.printStackTrace();
    }
  }
}
