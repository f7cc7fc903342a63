"""Queries that strain an executor's heap. Each function checks its result.

usage: heap_jobs.py DIRECTORY JOB...

A job takes a session, with or without Spark Connect, and a directory for its output.
"""

import sys

from pyspark.sql import SparkSession


def join(spark, out):
    """Joins 32 Parquet files. A task needs 40 MB to read and shuffle one, so 32 at a time exhaust 1 GiB."""
    size = 32 * 4096  # one batch of the Parquet reader in each file
    rows = spark.range(0, size, 1, 32).selectExpr("id div 4 AS key", "repeat(sha1(string(id)), 100) AS text")
    rows.write.parquet(f"{out}/items", mode="overwrite")
    items = spark.read.parquet(f"{out}/items")
    orders = spark.range(0, size // 4, 1, 1).selectExpr("id AS key", "sha1(string(id)) AS customer")
    items.join(orders.hint("merge"), "key").write.parquet(f"{out}/join", mode="overwrite")
    assert spark.read.parquet(f"{out}/join").count() == size


def healthy(spark, out, tpch):
    """Joins the last 18 months of TPC-H's line items with their orders. Four tasks fit into 1 GiB."""
    items = spark.read.parquet(f"{tpch}/lineitem.parquet").where("l_shipdate >= '1997-06-01'")
    orders = spark.read.parquet(f"{tpch}/orders.parquet")
    items.join(orders, items.l_orderkey == orders.o_orderkey).write.parquet(f"{out}/healthy", mode="overwrite")
    assert spark.read.parquet(f"{out}/healthy").count() == items.count()


def crowded(spark, _out):
    """Collects four groups of 220 MB. One fits into 1 GiB, but four at a time do not."""
    collect_groups(spark, groups=4, megabytes=220)


def skewed(spark, _out):
    """Collects one group of 600 MB, which does not fit into 1 GiB."""
    collect_groups(spark, groups=1, megabytes=600)


def less_skewed(spark, _out):
    """Collects one group of 300 MB, which does not fit into 1 GiB on Spark 3.5 or 4.1."""
    collect_groups(spark, groups=1, megabytes=300)


def collect_groups(spark, groups, megabytes):
    size = 1000 * megabytes
    rows = spark.range(0, groups * size, 1, 4)
    events = rows.selectExpr(f"id % {groups} AS key", "repeat(sha1(string(id)), 25) AS text")  # 1 kB each
    lists = events.repartition("key").groupBy("key").agg({"text": "collect_list"}).toDF("key", "texts")
    # Without coalesce, Spark would count each list in place and never build the row that holds it.
    sizes = lists.coalesce(groups).selectExpr("size(texts)").collect()
    assert [row[0] for row in sizes] == groups * [size]


if __name__ == "__main__":
    session = SparkSession.builder.getOrCreate()
    for name in sys.argv[2:]:
        globals()[name](session, sys.argv[1])
        print(name, "finished", flush=True)
    session.stop()
