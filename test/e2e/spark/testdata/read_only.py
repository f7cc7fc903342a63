"""Checks what a scheduled job can do in its read-only directory. Its argument is a shared directory.

It ends with a UDF's write, which must fail the job.
"""

from __future__ import annotations

import sys
import tempfile
from pathlib import Path
from typing import Callable

import helpers
import library
from pyspark import SparkFiles
from pyspark.sql import SparkSession

SHARED = sys.argv[1]
spark = SparkSession.builder.enableHiveSupport().getOrCreate()
rows = spark.range(0, 3, 1, 1)


def refused(name: str, write: Callable[[], object]) -> None:
    try:
        write()
    except Exception:
        print("refused", name, flush=True)
    else:
        sys.exit(f"{name} has succeeded")


def use_files(_: object = None) -> str:
    """Reads all that was sent, and tries to change it."""
    names = ["rates.csv", "sent.txt", "packed/sent.txt", SparkFiles.get("sent.txt")]
    texts = [Path(name).read_text().strip() for name in names]
    for path in ["bookmark", "rates.csv", "sent.txt", Path(helpers.__file__).with_name("bookmark")]:
        try:
            Path(path).open("a").close()
            texts.append(f"wrote {path}")
        except OSError:
            pass
    with tempfile.NamedTemporaryFile():
        return " ".join([*texts, helpers.version(), library.name()])


print("driver:", use_files(), flush=True)
print("udf:", spark.sparkContext.parallelize([0], 1).map(use_files).first(), flush=True)
print("spark:", spark.read.csv("rates.csv").first()[0], flush=True)

refused("partition", lambda: rows.write.mode("overwrite").csv("sales/day=1"))
refused("append", lambda: rows.write.mode("append").csv("history"))
refused("rdd", lambda: spark.sparkContext.parallelize([0], 1).saveAsTextFile("lines"))
refused("table", lambda: rows.write.format("csv").saveAsTable("revenue"))

spark.sql("CREATE DATABASE shop")
spark.sql(f"CREATE TABLE shop.totals (id BIGINT) USING csv LOCATION '{SHARED}/totals'")
rows.write.insertInto("shop.totals")
stream = spark.readStream.schema("id BIGINT").csv(f"{SHARED}/totals").groupBy().count()
writer = stream.writeStream.format("memory").queryName("counts").outputMode("complete")
writer.trigger(availableNow=True).start().awaitTermination()
print("stream:", spark.table("counts").first()[0], flush=True)

spark.sparkContext.parallelize([0], 1).foreach(lambda _: Path("from-udf").write_text("lost"))
