from pyspark.sql import SparkSession, functions as F

spark = SparkSession.builder.getOrCreate()
sales = spark.createDataFrame(
    [("Berlin", 120), ("Lisbon", 80), ("Berlin", 45), ("Oslo", 200), ("Lisbon", 30)],
    ["city", "amount"],
)
sales.groupBy("city").agg(F.sum("amount").alias("total")).orderBy("city").show()
spark.stop()
