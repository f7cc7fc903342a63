"""Runs tasks that sleep for minutes, or counts nine rows if there are none.

usage: long_tasks.py [TASKS SECONDS FILE]

Every attempt of a task appends a byte to FILE when it starts. Those beyond TASKS have replaced a killed or failed one.
"""

import sys
import time

from pyspark import SparkContext


def sleep(_, arguments=sys.argv):
    with open(arguments[3], "ab") as file:
        file.write(b".")
    time.sleep(int(arguments[2]))


sc = SparkContext()
if len(sys.argv) > 1:
    tasks = int(sys.argv[1])
    sc.parallelize(range(tasks), tasks).foreach(sleep)
else:
    assert sc.parallelize(range(9)).count() == 9
sc.stop()
