"""Runs tasks that take minutes, or counts nine rows if there are none.

usage: long_tasks.py [FILE TASKS SECONDS [busy]]

The tasks sleep, or with "busy" use that much CPU time.
Every attempt of a task appends a byte to FILE when it starts. Those beyond TASKS have replaced a killed or failed one.
"""

import sys
import time

from pyspark import SparkContext


def work(_number, arguments=sys.argv):
    with open(arguments[1], "ab") as file:
        file.write(b".")
    seconds = int(arguments[3])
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
