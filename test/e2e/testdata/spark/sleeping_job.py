"""Runs tasks that sleep for five seconds each, so that a worker can offer more cores than its host has.

usage: sleeping_job.py map|shuffle TASKS FILE

With "shuffle", each of two stages has TASKS tasks. A task appends a byte to FILE for every second that it has slept.
"""

import sys
import time

from pyspark import SparkContext

kind, tasks, path = sys.argv[1], int(sys.argv[2]), sys.argv[3]


def sleep(rows):
    rows = list(rows)
    with open(path, "ab", buffering=0) as file:
        for _ in range(5):
            time.sleep(1)
            file.write(b".")
    return rows


sc = SparkContext()
numbers = sc.parallelize(range(tasks * 10), tasks).mapPartitions(sleep)
if kind == "shuffle":
    numbers = numbers.keyBy(lambda n: n).partitionBy(tasks).values().mapPartitions(sleep)
assert numbers.sum() == sum(range(tasks * 10))
sc.stop()
