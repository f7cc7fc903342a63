import java.io.File

import org.apache.spark.{SparkConf, SparkContext}

/**
 * Runs a shuffle whose closures the executors must load from the application's jar.
 *
 * With a gate directory as its argument, each reduce task creates a file started.* there and waits
 * for the file open. The driver then waits for the file exit. sum.py does the same.
 */
object Sum {
  def await(dir: String, name: String): Unit = while (!new File(dir, name).exists) Thread.sleep(50)

  def main(args: Array[String]): Unit = {
    val gate = args.headOption
    val sc = new SparkContext(new SparkConf())
    val sums = sc.parallelize(0 until 1000, 2).map(n => (n % 3, n)).reduceByKey(_ + _).mapPartitions { rows =>
      for (dir <- gate) {
        File.createTempFile("started.", "", new File(dir))
        await(dir, "open")
      }
      rows
    }.collect()
    println(s"${sc.applicationId} computed ${sums.sorted.mkString(" ")}")
    gate.foreach(await(_, "exit"))
    sc.stop()
  }
}
