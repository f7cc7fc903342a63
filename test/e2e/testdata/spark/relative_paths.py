"""Uses relative paths in every common way. It expects given.csv from --files, and packed/ from --archives."""

import glob
import os

from pyspark.sql import SparkSession
from pyspark.sql.functions import expr

spark = SparkSession.builder.config("spark.sql.shuffle.partitions", 2).getOrCreate()
sc = spark.sparkContext
rows = spark.range(100, numPartitions=2).selectExpr("cast(id as string) value")


def want(what, got, wanted):
    assert got == wanted, f"{what}: got {got}, want {wanted}"
    print("ok", what)


def want_error(what, action, text):
    try:
        got = action()
    except Exception as e:
        got = text if text in str(e) else e
    want(what, got, text)


def total(df):
    return sum(int(row[0]) for row in df.collect())


for kind in "csv", "parquet", "orc", "json", "text":
    rows.write.save(f"data/{kind}", kind)
    want(kind, total(spark.read.load(f"file://{os.getcwd()}/data/{kind}", kind)), 4950)
want("the driver reads", sum(int(line) for part in glob.glob("data/text/part-*") for line in open(part)), 4950)
with open("packed/new one.csv", "w") as new:
    new.write("100\n")
want("the driver writes", total(spark.read.csv(["given.csv", "packed"])), 111)

parts = rows.withColumn("key", expr("concat('a %:', value % 2)")).write.partitionBy("key")
for mode in "append", "overwrite", "append":
    parts.option("partitionOverwriteMode", "dynamic").parquet("data/parts", mode)
want("partitions", total(spark.read.parquet("data/parts")), 9900)

spark.conf.set("spark.sql.sources.parallelPartitionDiscovery.threshold", 1)
want("executors list", total(spark.read.parquet("data/parts")), 9900)
spark.conf.unset("spark.sql.sources.parallelPartitionDiscovery.threshold")

large = spark.range(1_500_000, numPartitions=1).selectExpr("xxhash64(id) a", "xxhash64(id + 1) b")
large.write.parquet("data/large")
digest = ["bit_xor(a)", "bit_xor(b)"]
vectored = spark.read.option("parquet.hadoop.vectored.io.enabled", "true").parquet("data/large")
want("many chunks", vectored.selectExpr(digest).first(), large.selectExpr(digest).first())

rows.write.saveAsTable("t")
want("table", total(spark.table("t")), 4950)

numbers = sc.parallelize(range(100), 2)
numbers.saveAsTextFile("data/rdd")
want("RDD", sc.textFile("data/rdd").map(int).sum(), 4950)
text_format = "org.apache.hadoop.mapreduce.lib.output.TextOutputFormat"
numbers.map(lambda n: (n, n)).saveAsNewAPIHadoopFile("data/hadoop", text_format)
want("a path that the executor resolves", sc.textFile("data/hadoop").count(), 100)
sc.setCheckpointDir("data/checkpoints")
want("checkpoint", total(rows.checkpoint()), 4950)

# pyspark.ml would need NumPy.
feature = sc._jvm.org.apache.spark.ml.feature
feature.StringIndexer().setInputCol("value").setOutputCol("index").fit(rows._jdf).save("data/model")
want("model", len(feature.StringIndexerModel.load("data/model").labels()), 100)

# The second run must read the state of the first in order to drop the duplicates.
for store in "HDFSBacked", "RocksDB":
    provider = f"org.apache.spark.sql.execution.streaming.state.{store}StateStoreProvider"
    spark.conf.set("spark.sql.streaming.stateStore.providerClass", provider)
    for _ in range(2):
        rows.write.mode("append").text("data/text")
        stream = spark.readStream.text("data/text").dropDuplicates().writeStream.trigger(availableNow=True)
        stream.start(f"data/{store}", checkpointLocation=f"data/{store}-state").awaitTermination()
    want(store, total(spark.read.parquet(f"data/{store}")), 4950)

sc.addFile("packed/old.csv")
sc.parallelize(["from-udf.txt", "data/from-udf.txt"], 1).foreach(lambda name: open(name, "w").close())

want_error("absolute path", lambda: rows.write.csv("/tmp/unshared"), "/tmp/unshared, which executor")
pairs = numbers.map(lambda n: (n, n))
want_error("both have it", lambda: pairs.saveAsNewAPIHadoopFile("packed/out", text_format), "does not share")
os.symlink(".hearth-spark.properties", "private")
want_error("private file", spark.read.text("private").count, "is not among the job's files")
