"""Copies the lines of the files in DIR/in to DIR/out with Structured Streaming, for ever."""

import sys

from pyspark.sql import SparkSession

directory = sys.argv[1]
spark = SparkSession.builder.getOrCreate()
lines = spark.readStream.text(directory + "/in")
query = lines.writeStream.format("text").option("checkpointLocation", directory + "/checkpoint")
query.start(directory + "/out").awaitTermination()
