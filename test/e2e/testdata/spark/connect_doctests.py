"""Runs Spark's DataFrame doctests like pyspark.sql.connect.dataframe._test, against the sc:// URL in
the first argument. Writes the numbers of failed and attempted examples to the JSON file in the second."""

import doctest
import json
import sys

import pyspark.sql.dataframe
from pyspark.sql import SparkSession

spark = SparkSession.builder.remote(sys.argv[1]).getOrCreate()
runner = doctest.DocTestRunner(
    optionflags=doctest.ELLIPSIS | doctest.NORMALIZE_WHITESPACE | doctest.IGNORE_EXCEPTION_DETAIL
)
tests = doctest.DocTestFinder().find(pyspark.sql.dataframe, extraglobs={"spark": spark})
with open(sys.argv[2], "w") as out:
    json.dump({test.name: runner.run(test)._asdict() for test in tests if test.examples}, out)
