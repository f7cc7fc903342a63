"""Edits a module of the project in the current directory and queries it, until the file EVENING exists.

It fails if anything else changes the project, even though Spark overwrites the cluster's copy of the directory totals.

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


def total(edit):
    spark = hearth_spark.connect(project=".", scratch=True)
    if edit == 2:
        spark.range(0, 8, 1, 1).write.mode("overwrite").csv("totals")
    return sum(row[0] for row in spark.range(0, 8, 1, 2).select(udf(price, "long")("id")).collect())


def read_project():
    return {path: path.is_file() and path.read_bytes() for path in Path().rglob("*") if "__pycache__" not in path.parts}


Path("totals").mkdir()
Path("totals/.gitkeep").touch()
project = read_project()

for edit in itertools.count(1):
    is_last = os.path.exists(evening)
    Path(file).write_text(f"def price(n):\n    return n * {edit}\n")
    project[Path(file)] = Path(file).read_bytes()
    began = time.monotonic()
    print(f"edit {edit} gives {total(edit)} after {time.monotonic() - began:.0f} s", flush=True)
    changed = read_project().items() ^ project.items()
    assert not changed, f"the project has changed: {sorted({str(path) for path, _ in changed})}"
    if is_last:
        break
    time.sleep(80 if edit % 3 == 0 else 30)  # after a minute, Spark releases its idle executors
