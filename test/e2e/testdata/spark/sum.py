"""Sum.scala in Python. The argument is the gate directory."""

import os
import sys
import tempfile
import time

from pyspark import SparkContext

gate = sys.argv[1]


def wait(name):
    while not os.path.exists(os.path.join(gate, name)):
        time.sleep(0.05)


def gated(rows):
    tempfile.mkstemp(prefix="started.", dir=gate)
    wait("open")
    return rows


sc = SparkContext()
pairs = sc.parallelize(range(1000), 2).map(lambda n: (n % 3, n))
sums = sorted(pairs.reduceByKey(lambda a, b: a + b).mapPartitions(gated).collect())
print(sc.applicationId, "computed", *(f"({key},{total})" for key, total in sums))
wait("exit")
sc.stop()
