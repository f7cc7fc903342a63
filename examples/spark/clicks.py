"""Counts clicks by page with Structured Streaming, for ever. See docs/users/streaming.md.

    hearth spark submit --name clicks --supervise --replace clicks.py DIR

It reads JSON lines such as {"page": "/home"} from new files in DIR/in, and keeps the totals in
DIR/counts. All workers must share DIR.
"""

import sys

from pyspark.sql import SparkSession

if len(sys.argv) != 2:
    sys.exit("usage: clicks.py DIR")
directory = sys.argv[1]

# The first run fixes the number of state partitions. Every batch runs a task for each.
spark = SparkSession.builder.config("spark.sql.shuffle.partitions", 4).getOrCreate()
spark.sparkContext.setLogLevel("WARN")


def save(counts, batch):
    # A batch runs again if its driver is stopped. Overwriting keeps the totals right, but it is
    # not atomic: if others read them while the stream runs, write to a database or an Iceberg table.
    counts.write.mode("overwrite").json(directory + "/counts")
    print("saved batch", batch)


clicks = spark.readStream.schema("page STRING").json(directory + "/in")
query = (
    clicks.groupBy("page")
    .count()
    .writeStream.outputMode("complete")
    .option("checkpointLocation", directory + "/checkpoint")
    .trigger(processingTime="5 seconds")
    .foreachBatch(save)
    .start()
)
query.awaitTermination()  # raises if the query fails, so that the driver is restarted
