"""Jobs for the tests in which Spark jobs share a cluster. A test evaluates this file in driver.py."""

import concurrent.futures
import datetime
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


def lost_tasks():
    """Returns the number of failed and killed tasks in the first job."""
    job = sc._jsc.sc().statusStore().job(0)
    return job.numFailedTasks() + job.numKilledTasks()


def watch_executors():
    """Waits for an executor. Returns a function that gives the fewest executors that could take tasks since then."""
    backend, counts = sc._jsc.sc().schedulerBackend(), set()

    def count():
        return sum(map(backend.isExecutorActive, backend.getExecutorIds().mkString(" ").split()))

    def watch():
        while True:
            counts.add(count())
            time.sleep(0.2)

    while count() == 0:
        time.sleep(0.2)
    watcher = background.submit(watch)
    return lambda: watcher.result() if watcher.done() else min(counts)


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


def longest_pause(query):
    """Returns the most seconds between the starts of two recent batches, after the first one."""
    starts = [datetime.datetime.fromisoformat(batch["timestamp"].rstrip("Z")) for batch in query.recentProgress[1:]]
    return max((later - earlier).total_seconds() for earlier, later in zip(starts, starts[1:]))
