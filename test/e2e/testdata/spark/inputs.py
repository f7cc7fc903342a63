"""Checks that the driver and a task can read every kind of input, then runs until it is killed."""

import os
import tempfile
import time

import helper
from pyspark import SparkFiles
from pyspark.sql import SparkSession


def read(_=None):
    with open(os.path.join(tempfile.gettempdir(), "careless"), "w") as f:
        f.write(helper.SECRET)
    return {open(SparkFiles.get(name)).readline().strip() for name in ("creds.conf", "large.conf", "env/creds.conf", "plain.tgz/creds.conf")}


spark = SparkSession.builder.getOrCreate()
sc = spark.sparkContext
kept = sc.parallelize([helper.SECRET], 1).repartition(1)
assert kept.map(read).first() == {helper.SECRET}
assert open(SparkFiles.get("creds.conf")).read().strip() == helper.SECRET
assert kept.map(lambda _: os.path.exists(SparkFiles.get("my lib.jar"))).first()
assert spark.range(1).selectExpr(f"length('{helper.SECRET}') + id").first()[0] == len(helper.SECRET)
print("inputs read by", sc.applicationId, flush=True)
time.sleep(3600)
