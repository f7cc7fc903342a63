"""Runs a barrier stage that feeds a shuffle. Spark counts the slots for such a stage only once."""

from pyspark.sql import SparkSession

spark = SparkSession.builder.config("spark.sql.shuffle.partitions", 1).getOrCreate()
rows = spark.sparkContext.parallelize([(1,), (1,), (2,)], 3).barrier().mapPartitions(lambda rows: rows)
print("groups:", len(spark.createDataFrame(rows, "key long").groupBy("key").count().collect()))
