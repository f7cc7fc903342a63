"""Trains a model with XGBoost, whose barrier stage needs more slots than the first executor has."""

from pyspark.ml.linalg import Vectors
from pyspark.sql import SparkSession
from xgboost.spark import SparkXGBClassifier

spark = SparkSession.builder.getOrCreate()
rows = spark.createDataFrame([(Vectors.dense(n % 10, n % 7), int(n % 10 > 4)) for n in range(300)], ["features", "label"])
model = SparkXGBClassifier(num_workers=3, n_estimators=5).fit(rows)
print("correct predictions:", model.transform(rows.coalesce(1)).where("prediction = label").count())
