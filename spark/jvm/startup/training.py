"""The PySpark part of Training.java, which goes on to use this SparkContext."""
from pyspark.sql import SparkSession, functions

spark = SparkSession.builder.getOrCreate()
spark.sparkContext.parallelize([(1, 1)], 1).reduceByKey(max).collect()
rows = spark.createDataFrame([(1, "a")], "id long, name string")
rows.select(functions.udf(str)("id")).collect()
rows.groupBy("name").agg(functions.sum("id")).orderBy("name").show()
