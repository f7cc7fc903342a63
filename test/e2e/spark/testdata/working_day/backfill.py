"""Sums by weekday with a shuffle. Its tasks sleep until the file EVENING exists, so it wants every core all day.

usage: backfill.py DAY EVENING
"""

import operator
import os
import sys
import time

import shop
from pyspark.sql import SparkSession

day, evening = int(sys.argv[1]), sys.argv[2]


def sale(n):
    for _ in range(30):
        if not os.path.exists(evening):
            time.sleep(1)
    return (shop.greet(), n % 7), n * day


sales = SparkSession.builder.getOrCreate().sparkContext.parallelize(range(240), 240).map(sale)
for (greeting, weekday), amount in sorted(sales.reduceByKey(operator.add, 2).collect()):
    print(greeting, weekday, amount)
