"""Runs a job that is slow for one cause, or the same job with the remedy that `hearth why` gives.

usage: slow_jobs.py DIRECTORY CAUSE slow|cured

It prints how long the work took, without its preparation, and then the driver's summary of its stages. Where it can,
it sleeps instead of using CPU time.
"""

from __future__ import annotations

import contextlib
import gzip
import os
import pathlib
import sys
import time
from typing import Iterator

from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as F

directory, cause, cured = pathlib.Path(sys.argv[1]), sys.argv[2], sys.argv[3] == "cured"
spark = SparkSession.builder.getOrCreate()


@contextlib.contextmanager
def timed() -> Iterator[None]:
    began = time.time()
    yield
    print(f"work took {time.time() - began:.1f} s", flush=True)


def write(frame: DataFrame) -> None:
    with timed():
        frame.write.format("noop").mode("overwrite").save()  # the line of the note


def with_work(frame: DataFrame, column: str) -> DataFrame:
    """Adds a column that takes a second for 1,000 different values of another."""
    sleep = f"reflect('java.lang.Thread', 'sleep', cast(if({column} % 50 = 0, 50, 0) as long))"
    return frame.withColumn("work", F.expr(sleep))


def skew() -> None:
    spark.conf.set("spark.sql.autoBroadcastJoinThreshold", "-1")
    spark.conf.set("spark.sql.adaptive.coalescePartitions.minPartitionSize", "1k")  # so little data would get one task
    orders = spark.range(24_000).selectExpr("id", "if(id < 21600, 0, id % 1000) as customer")
    customers = spark.range(1000).selectExpr("id as customer", "id * 50 as discount")
    joined = orders.join(F.broadcast(customers) if cured else customers, "customer")
    write(with_work(joined, "(id + discount)"))


def unsplit() -> None:
    text = "".join(f"{i},{os.urandom(400).hex()}\n" for i in range(22_000)).encode()
    path = directory / ("orders.csv" if cured else "orders.csv.gz")
    path.write_bytes(text if cured else gzip.compress(text, 1))
    write(with_work(spark.read.csv(str(path), "id long, note string"), "id"))


def small_files() -> None:
    tiny, compact = directory / "tiny", directory / "compact"
    if not cured:
        spark.range(1, numPartitions=1).write.parquet(str(directory / "one"))
        content = next((directory / "one").glob("*.parquet")).read_bytes()
        tiny.mkdir()
        for i in range(30_000):
            (tiny / f"{i}.parquet").write_bytes(content)
    else:
        spark.range(30_000).selectExpr("0L as id").repartition(1).write.parquet(str(compact))
    write(spark.read.parquet(str(compact if cured else tiny)))


def spill() -> None:
    rows = spark.range(12_000_000, numPartitions=100 if cured else 1)
    wide = rows.selectExpr("hash(id) as key", "repeat(concat(md5(cast(id as string)), space(96)), 16) as note")
    write(wide.sortWithinPartitions("key"))


def garbage() -> None:
    # An RDD caches its rows as objects, which fill the old generation of a small heap.
    rows = spark.range(7_500_000, numPartitions=25).selectExpr("cast(id as string)")
    rows._jdf.rdd().cache().count()
    write(spark.range(80_000, numPartitions=1).selectExpr("space(cast(100000 + id % 2 as int))"))


{"skew": skew, "unsplit": unsplit, "small_files": small_files, "spill": spill, "garbage": garbage}[cause]()
spark.stop()
for summary in pathlib.Path().glob(".hearth-stages"):
    print(summary.read_text())
