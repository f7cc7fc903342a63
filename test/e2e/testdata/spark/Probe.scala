import java.io.File
import java.lang.management.ManagementFactory
import java.nio.file.Files

import com.fasterxml.jackson.databind.ObjectMapper
import org.apache.spark.{SparkConf, SparkContext, SparkEnv, SparkFiles}

/**
 * Writes what the driver and a task see to a JSON file, and exits with a given code. probe.py does the same.
 *
 * The arguments are the file, the exit code, and any others. The code "wait" waits to be killed.
 */
object Probe {
  def names(dir: String): String = new File(dir).list.filterNot(_.startsWith(".")).sorted.mkString(",")

  def inspect(role: String, conf: SparkConf): Map[String, String] = {
    val options = ManagementFactory.getRuntimeMXBean.getInputArguments.toArray.map(_.toString)
    val jars = sys.props("java.class.path").split(":").map(_.replaceAll(".*/jars/[^/]*$", "JARS")).distinct
    val facts = Map(
      "directory" -> names("."),
      "command line" -> new String(Files.readAllBytes(new File("/proc/self/cmdline").toPath), "UTF-8"),
      "class path" -> jars.mkString(":"),
      "heap" -> options.filter(_.startsWith("-Xmx")).mkString,
      "system loader sees the jar" -> (ClassLoader.getSystemResource("Probe.class") != null).toString,
      "context loader" -> Thread.currentThread.getContextClassLoader.getClass.getSimpleName,
      "file" -> new File(SparkFiles.get("data file.txt")).exists.toString,
      "archive" -> new File(SparkFiles.get("unpacked/inside")).exists.toString
    ) ++ conf.getAll.map { case (k, v) => s"property $k" -> v } ++
      sys.env.map { case (k, v) => s"variable $k" -> v } ++
      sys.props.filter(_._1.startsWith("probe.")).map { case (k, v) => s"system property $k" -> v }
    facts.map { case (k, v) => s"$role $k" -> v }
  }

  def main(args: Array[String]): Unit = {
    val conf = new SparkConf()
    val sc = new SparkContext(conf)
    val report = new java.util.HashMap[String, String]
    val executor = sc.parallelize(Seq(1), 1).map(_ => inspect("executor", SparkEnv.get.conf)).first
    for ((k, v) <- inspect("driver", conf) ++ executor) report.put(k, v)
    for ((arg, i) <- args.zipWithIndex.drop(2)) report.put(s"argument $i", arg)
    report.put("deploy mode", sc.deployMode)
    val partial = new File(args(0) + ".partial")
    new ObjectMapper().writeValue(partial, report)
    Files.move(partial.toPath, new File(args(0)).toPath)
    if (args(1) == "wait") Thread.sleep(Long.MaxValue)
    sc.stop()
    sys.exit(args(1).toInt)
  }
}
