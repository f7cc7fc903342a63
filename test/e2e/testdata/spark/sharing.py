"""Jobs for the tests in which Spark jobs share a cluster. A test evaluates this file in driver.py."""

import concurrent.futures
import pathlib
import time

from pyspark import BarrierTaskContext, SparkContext
from pyspark.sql import SparkSession

sc = SparkContext.getOrCreate()
background = concurrent.futures.ThreadPoolExecutor()


def sleep_in_background(tasks, seconds):
    background.submit(sc.parallelize(range(tasks), tasks).foreach, lambda _: time.sleep(seconds))


def running_tasks():
    counts = sc._jsc.sc().taskScheduler().runningTasksByExecutors().values()
    return sum(map(int, counts.mkString(" ").split()))


def barrier(tasks, gate="/"):
    """Returns an RDD with a 1 for each task. The tasks wait until the path gate exists."""

    def meet(_):
        context = BarrierTaskContext.get()
        context.barrier()
        while not pathlib.Path(gate).exists():
            time.sleep(0.1)
        yield 1

    return sc.parallelize(range(tasks), tasks).barrier().mapPartitions(meet)


def broadcast_join(megabytes):
    """Returns the megabytes that a join has found in a broadcast table of that size."""
    keys = SparkSession(sc).range(0, 100 * megabytes, 1, 1).selectExpr("string(id) AS key")
    table = keys.selectExpr("key", "rpad(key, 10000, 'xxxxxxxxxx') AS text").hint("broadcast")
    return keys.join(table, "key").selectExpr("sum(octet_length(text))").first()[0] // 10**6


def start_stream(checkpoint):
    """Counts ten rows for each batch, in the state store."""
    source = SparkSession(sc).readStream.format("rate-micro-batch").options(rowsPerBatch=10, numPartitions=1).load()
    totals = source.selectExpr("count(*) AS count", "max(value) + 1 AS expected")
    writer = totals.writeStream.format("memory").queryName("totals").outputMode("complete")
    return writer.option("checkpointLocation", checkpoint).trigger(processingTime="5 seconds").start()


def await_batches(query, batches):
    """Waits for more batches, and reports whether the state has counted every row once."""
    end = len(query.recentProgress) + batches
    while len(query.recentProgress) < end:
        query.awaitTermination(1)  # raises the error of a failed query
    totals = SparkSession(sc).table("totals").first()
    return totals["count"] == totals["expected"]
