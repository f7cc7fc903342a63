"""Closes the books of its due time, in a working directory that lasts.

It counts the sums that the logs of its predecessors have for that time, and Spark appends the count to the directory
"closed". Python appends the due time to the file "bookmark".

usage: close.py LOG...
"""

import os
import sys
from datetime import datetime
from pathlib import Path

from pyspark.sql import SparkSession

due = int(datetime.fromisoformat(os.environ["HEARTH_SCHEDULED_TIME"]).timestamp())
sums = SparkSession.builder.getOrCreate().read.text(sys.argv[1:]).where(f"startswith(value, '{due} sum ')")
sums.selectExpr("count(*)").write.mode("append").csv("closed")
with Path("bookmark").open("a") as bookmark:
    print(due, file=bookmark)
