"""Tries each kind of output in a driver that lacks its submitter's configuration for HDFS.

usage: lost_configuration.py SHARED_DIRECTORY
"""

import sys
from functools import partial
from pathlib import Path

from pyspark.sql import SparkSession

SHARED = sys.argv[1]
PATH, TABLE = "puts that path on hdfs,", "the driver lacks your Hadoop configuration for hdfs"

spark = SparkSession.builder.getOrCreate()
frame = spark.range(0, 1, 1, 1)
pairs = spark.sparkContext.parallelize([("k", "v")], 1)
hadoop = spark._jvm.org.apache.hadoop
OLD_FORMAT, NEW_FORMAT = (f"org.apache.hadoop.{api}.TextOutputFormat" for api in ("mapred", "mapreduce.lib.output"))


def refused(name, action, refusal):
    try:
        action()
    except Exception as error:
        if refusal not in str(error):
            raise AssertionError(f"{name}: want {refusal!r}") from error
    else:
        raise AssertionError(f"{name}: succeeded, want {refusal!r}")
    print("ok", name, flush=True)


def dataset_properties(path):
    return {
        "mapreduce.output.fileoutputformat.outputdir": path,
        "mapred.output.format.class": OLD_FORMAT,
        "mapreduce.job.outputformat.class": NEW_FORMAT,
        "mapreduce.job.output.key.class": "org.apache.hadoop.io.Text",
        "mapreduce.job.output.value.class": "org.apache.hadoop.io.Text",
    }


def save_with_job_conf(path):
    """Names the output as a Scala program does for saveAsHadoopDataset."""
    conf = hadoop.mapred.JobConf(spark._jsc.hadoopConfiguration())
    hadoop.mapred.FileOutputFormat.setOutputPath(conf, hadoop.fs.Path(path))
    pairs.saveAsHadoopDataset(dataset_properties(conf.get("mapreduce.output.fileoutputformat.outputdir")))


def stream():
    return spark.readStream.text(f"file://{SHARED}/in").writeStream.trigger(availableNow=True)


WRITES = {
    "text": pairs.saveAsTextFile,
    "pickle": pairs.saveAsPickleFile,
    "object": lambda path: frame._jdf.toJSON().rdd().saveAsObjectFile(path),
    "sequence": pairs.saveAsSequenceFile,
    "old-file": lambda path: pairs.saveAsHadoopFile(path, OLD_FORMAT),
    "new-file": lambda path: pairs.saveAsNewAPIHadoopFile(path, NEW_FORMAT),
    "old-dataset": lambda path: pairs.saveAsHadoopDataset(dataset_properties(path)),
    "new-dataset": lambda path: pairs.saveAsNewAPIHadoopDataset(dataset_properties(path)),
    "job-conf": save_with_job_conf,
    "model": lambda path: spark._jvm.org.apache.spark.ml.feature.Binarizer().write().overwrite().save(path),
    "directory": lambda path: spark.sql(f"INSERT OVERWRITE DIRECTORY '{path}' USING csv SELECT 1"),
    "stream": lambda path: stream().start(path, checkpointLocation=f"file://{SHARED}/checkpoint").awaitTermination(),
}
for name, write in WRITES.items():
    for path in name, f"{SHARED}/{name}":
        refused(f"{name} to {path}", partial(write, path), PATH)
        assert not list(Path(path).rglob("part-*")), path
    write(f"file://{SHARED}/{name}")
    assert list(Path(SHARED, name).rglob("part-*")), name

refused("an overwrite of a model", partial(WRITES["model"], f"{SHARED}/model"), PATH)
assert list(Path(SHARED, "model").rglob("part-*"))

# Reads need no scheme, and the job's own directory can be named with one.
spark.sparkContext.textFile(f"{SHARED}/text", 1).saveAsTextFile(f"file://{Path.cwd()}/own")
assert spark.read.text("own").count() == 1
spark.sql(f"CREATE TABLE input USING text LOCATION '{SHARED}/text'")
spark.table("input").createTempView("rows")
assert spark.table("rows").count() == 1

spark.sql("CREATE DATABASE shop")
TABLES = {
    "saveAsTable": lambda: frame.write.saveAsTable("orders"),
    "an overwrite": lambda: frame.write.mode("overwrite").saveAsTable("orders"),
    "an append in a database": lambda: frame.write.mode("append").saveAsTable("shop.orders"),
    "writeTo": lambda: frame.writeTo("orders").using("parquet").create(),
    "CREATE TABLE": lambda: spark.sql("CREATE TABLE IF NOT EXISTS orders (id INT) USING parquet"),
    "AS SELECT": lambda: spark.sql("CREATE TABLE orders USING parquet AS SELECT 1"),
    "LIKE": lambda: spark.sql("CREATE TABLE orders LIKE input"),
    "createTable": lambda: spark.catalog.createTable("orders", schema=frame.schema),
    "toTable": lambda: stream().toTable("orders", checkpointLocation=f"file://{SHARED}/checkpoint-2"),
}
if "delta" in spark.conf.get("spark.sql.extensions", ""):
    TABLES["Delta"] = lambda: frame.write.format("delta").saveAsTable("orders")
    TABLES["OR REPLACE"] = lambda: spark.sql("CREATE OR REPLACE TABLE orders USING delta AS SELECT 1 AS id")
for name, create in TABLES.items():
    refused(name, create, TABLE)
refused("a new location", lambda: spark.sql(f"CREATE TABLE t (id INT) USING csv LOCATION '{SHARED}/t'"), PATH)
for path, refusal in (f"{SHARED}/text", PATH), ("relative", "Send your configuration"):
    refused(f"a table at {path}", partial(frame.write.saveAsTable, "t", mode="overwrite", path=path), refusal)
frame.write.saveAsTable("t", path=f"file://{SHARED}/t")
refused("a database", lambda: spark.sql(f"CREATE DATABASE sales LOCATION '{SHARED}/sales'"), PATH)
spark.sql(f"CREATE DATABASE sales LOCATION 'file://{SHARED}/sales'")
frame.write.saveAsTable("sales.orders")
print("ok all")
