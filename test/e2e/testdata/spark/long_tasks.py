"""Runs tasks that take minutes, or counts nine rows if there are none.

usage: long_tasks.py [FILE TASKS SECONDS[,SECONDS...] [busy]]

The tasks take their lengths from the list in turn. They sleep, or with "busy" use that much CPU time.
Every attempt of a task appends a byte to FILE when it starts. Those beyond TASKS have replaced a killed or failed one.
"""

import sys
import time

from pyspark import SparkContext


def work(number, arguments=sys.argv):
    with open(arguments[1], "ab") as file:
        file.write(b".")
    lengths = arguments[3].split(",")
    seconds = int(lengths[number % len(lengths)])
    if "busy" not in arguments:
        time.sleep(seconds)
        return
    end = time.process_time() + seconds
    while time.process_time() < end:
        pass


sc = SparkContext()
if len(sys.argv) > 1:
    tasks = int(sys.argv[2])
    sc.parallelize(range(tasks), tasks).foreach(work)
else:
    assert sc.parallelize(range(9)).count() == 9
sc.stop()
