"""Edits a module of the project in the current directory and queries it, until the file EVENING exists.

usage: notebook.py MODULE FILE EVENING
"""

import importlib
import itertools
import os
import sys
import time
from pathlib import Path

import hearth_spark
from pyspark.sql.functions import udf

module, file, evening = sys.argv[1:]


def price(n):
    time.sleep(1)
    return importlib.import_module(module).price(n)


def total():
    spark = hearth_spark.connect(project=".")
    return sum(row[0] for row in spark.range(0, 8, 1, 2).select(udf(price, "long")("id")).collect())


for edit in itertools.count(1):
    is_last = os.path.exists(evening)
    Path(file).write_text(f"def price(n):\n    return n * {edit}\n")
    began = time.monotonic()
    print(f"edit {edit} gives {total()} after {time.monotonic() - began:.0f} s", flush=True)
    if is_last:
        break
    time.sleep(80 if edit % 3 == 0 else 30)  # after a minute, Spark releases its idle executors
