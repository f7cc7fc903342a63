"""Runs one job that names no number of partitions. Its tasks sleep, so it needs no real cores.

usage: slow_steps.py rdd|files|shuffle|small DIRECTORY

For "files", DIRECTORY holds 1,600 lines.
"""

import sys
import time

from pyspark.sql import SparkSession

ITEMS = 1600

spark = SparkSession.builder.getOrCreate()


def run_slowly(items):
    assert items.map(lambda _: time.sleep(1)).count() == ITEMS


def rdd():
    run_slowly(spark.sparkContext.parallelize(range(ITEMS)))


def files():
    run_slowly(spark.read.text(sys.argv[2]).rdd)


def shuffle():
    """Makes the rows large, because adaptive execution merges partitions that are smaller than 1 MiB."""
    text = "base64(aes_encrypt(repeat('x', 9000), '0123456789abcdef'))"
    run_slowly(spark.range(0, ITEMS, 1, 2).selectExpr(f"{text} AS text").hint("rebalance").rdd)


def small():
    rows = spark.createDataFrame([(n % 10, n) for n in range(200)], ["key", "value"])
    assert len(rows.groupBy("key").sum().collect()) == 10


if sys.argv[1] != "small":
    spark.range(0, 1, 1, 1).collect()  # Standalone counts its cores only once its executor has registered
globals()[sys.argv[1]]()
print("application", spark.sparkContext.applicationId)
