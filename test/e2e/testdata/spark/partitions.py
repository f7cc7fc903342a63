"""Reports how work that names no number of partitions is split, with or without Spark Connect.

usage: partitions.py DIRECTORY CORES

CORES is what the job may get. The last step returns only once that many tasks run concurrently.
"""

import glob
import os
import sys
import time

from pyspark.sql import SparkSession
from pyspark.sql.functions import spark_partition_id, udf

out, cores = sys.argv[1], int(sys.argv[2])
spark = SparkSession.builder.getOrCreate()


def partitions(rows):
    return len(set(rows.select(spark_partition_id()).collect()))


def files_of(rows):
    rows.write.csv(f"{out}/table", mode="overwrite")
    return len(glob.glob(f"{out}/table/part-*"))


def meet(n):
    open(f"{out}/arrived-{n}", "w").close()
    while len(glob.glob(f"{out}/arrived-*")) < cores:
        time.sleep(0.2)
    return n


print("range:", partitions(spark.range(200)))

os.mkdir(f"{out}/input")
for n in range(4 * cores):
    with open(f"{out}/input/{n:03}.txt", "w") as file:
        file.write("line\n")
small_files = spark.read.text(f"{out}/input")
print("small files:", partitions(small_files))

# 24 MB, in twice as many equal partitions as there are cores
spark.conf.set("spark.sql.shuffle.partitions", 2 * cores)
shuffled = spark.range(0, 2_000_000, 1, 2).selectExpr("xxhash64(id) AS key").hint("rebalance")
merged = shuffled.selectExpr("key", "spark_partition_id() AS part").where("key % 1000 + rand() * 0 = 0").collect()
print("a shuffle keeps a partition for each core:", len({row.part for row in merged}) >= cores)

print("tiny table:", files_of(spark.range(200).where("id > 0")), "files")
print("the user's partitions:", files_of(spark.range(0, 200, 1, 7)), "files")

if "SPARK_REMOTE" not in os.environ:
    sc = spark.sparkContext
    print("RDD:", sc.parallelize(range(1600)).getNumPartitions())
    print("reduceByKey:", sc.parallelize([(1, 1)], 500).reduceByKey(max).getNumPartitions())

print("slow UDF:", files_of(spark.range(cores).select(udf(meet, "long", useArrow=False)("id") + 1)), "files")
