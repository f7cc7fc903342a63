"""Runs the streaming queries that its arguments name, each with a shuffle. It needs Spark 4.3 and two cores."""

import sys
import tempfile

from pyspark.errors import StreamingQueryException
from pyspark.sql import DataFrame, SparkSession

# Spark refuses the streaming shuffle with dynamic allocation, and before an executor has registered.
spark = SparkSession.builder.config("spark.dynamicAllocation.enabled", False).getOrCreate()
spark.conf.set("spark.sql.shuffle.partitions", 1)
assert spark.range(2).repartition(2).count() == 2
spark.conf.set("spark.sql.streaming.realTimeMode.minBatchDuration", "1s")


def source():
    """Returns a stream of one row. Without Kafka, only this source of Spark's own tests supports real-time mode."""
    jvm = spark._jvm
    sources = jvm.org.apache.spark.sql.execution.streaming.sources
    stream = sources.LowLatencyMemoryStream.singlePartition(spark._jsparkSession, jvm.org.apache.spark.sql.Encoders.STRING())
    stream.addData(jvm.PythonUtils.toSeq(["row"]))
    return DataFrame(stream.toDF(), spark)


def run(name, rows, **trigger):
    with tempfile.TemporaryDirectory() as checkpoint:
        writer = rows.groupBy("value").count().writeStream.outputMode("update").format("console")
        query = writer.option("checkpointLocation", checkpoint).trigger(**trigger).start()
        try:
            while not any(progress["numInputRows"] for progress in query.recentProgress):
                query.awaitTermination(1)
            print(f"query {name}: succeeded", flush=True)
        except StreamingQueryException as e:
            print(f"query {name}: failed: {' '.join(str(e).split())[:1000]}", flush=True)
        query.stop()


for name in sys.argv[1:]:
    if name.endswith("-consent"):
        spark.conf.set("spark.hearth.allowUnauthenticatedStreamingShuffle", name.endswith("-with-consent"))
    if name == "micro-batch":
        run(name, spark.readStream.format("rate").load(), processingTime="1 second")
    else:
        run(name, source(), realTime="1 second")
