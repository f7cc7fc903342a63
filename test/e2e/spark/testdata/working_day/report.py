"""Appends its due time and a sum that depends on it to the file LOG. The run that is due at FAIL_AT fails.

usage: report.py LOG [FAIL_AT]
"""

import os
import sys
from datetime import datetime

from pyspark.sql import SparkSession

due = int(datetime.fromisoformat(os.environ["HEARTH_SCHEDULED_TIME"]).timestamp())


def log(*words):
    with open(sys.argv[1], "a") as f:
        print(due, *words, file=f)


log("started")
total = SparkSession.builder.getOrCreate().range(due, due + 100, 1, 2).groupBy().sum().first()[0]
if str(due) in sys.argv[2:]:
    raise ValueError("the invoices do not add up")
log("sum", total)
