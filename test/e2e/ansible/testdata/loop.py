"""Runs a small Spark job every few seconds, until the file /srv/stop exists."""

import os
import time

from pyspark import SparkContext

sc = SparkContext()
while not os.path.exists("/srv/stop"):
    assert sc._jsc.sc().range(0, 100, 1, 1).count() == 100
    print("counted", flush=True)
    time.sleep(3)
sc.stop()
