"""Runs TPC-H's queries on the directory of tools/install-tpch.sh.

usage: tpch.py DIRECTORY QUERY...

The directory may also be that of TPC-DS, some of whose results have floats. Those count to 12 digits.

It prints the application's ID, and for each query the number of rows, their digest and the time.
"""

import hashlib
import pathlib
import sys
import time

from pyspark.sql import SparkSession

directory = pathlib.Path(sys.argv[1])
(queries,) = directory.glob("tpc*")
spark = SparkSession.builder.getOrCreate()
print("application", spark.sparkContext.applicationId, flush=True)
for table in directory.glob("*.parquet"):
    spark.read.parquet(str(table)).createTempView(table.stem)
for number in sys.argv[2:]:
    began = time.time()
    rows = spark.sql((queries / f"q{number}.sql").read_text()).collect()
    rounded = ([f"{v:.12g}" if isinstance(v, float) else v for v in row] for row in rows)
    lines = sorted(map(repr, rounded))  # ORDER BY leaves ties open
    digest = hashlib.sha256("\n".join(lines).encode()).hexdigest()[:16]
    print(f"query {number}: {len(rows)} rows, digest {digest}, {time.time() - began:.1f} s", flush=True)
spark.stop()
