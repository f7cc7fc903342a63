"""Checks where a program with --chdir reads and writes. Its argument selects the case."""

import os
import subprocess
import sys
from pathlib import Path

import hearth_spark
import helpers
from pyspark.sql import functions


def refusal(action):
    try:
        action()
    except Exception as error:  # Spark's errors have no common class
        return str(error)
    raise AssertionError("it was allowed")


def write(name, text):
    Path(name).write_text(text)
    Path(name).chmod(0o666)  # the laptop has another account


def in_udf(spark, function):
    return spark.range(0, 1, 1, 1).select(functions.udf(lambda _: str(function()))("id")).first()[0]


def use_relative_paths(spark):
    """Python, the shell, Spark and a UDF each read what another has written."""
    bookmark = Path("bookmark")
    run = int(bookmark.read_text()) + 1 if bookmark.exists() else 1
    subprocess.run(f"printf {run} >bookmark", shell=True, check=True)
    assert in_udf(spark, lambda: Path("bookmark").read_text()) == str(run)
    spark.read.text("bookmark").write.mode("append").text("history")
    rows = sorted(part.read_text().strip() for part in Path("history").glob("part-*"))
    in_udf(spark, lambda: write("from-udf", str(run)))
    assert Path("from-udf").read_text() == str(run)
    print("history:", *rows, "helpers:", helpers.VERSION, in_udf(spark, helpers.version), flush=True)


def clone():
    import library  # only this case has it
    from pyspark import SparkFiles  # a notebook's client lacks it

    def sent():
        return [Path(SparkFiles.get(name)).read_text() for name in ("sent.txt", "a,b.txt", "packed/sent.txt")]

    spark = hearth_spark.connect(chdir=".")
    use_relative_paths(spark)
    assert sent() == ["sent"] * 3
    assert in_udf(spark, sent) == str(["sent"] * 3)
    assert in_udf(spark, library.name) == "library"
    assert in_udf(spark, lambda: Path("sent.txt").read_text()) == "mine"
    pairs = spark.sparkContext.parallelize([("k", "v")], 1)
    assert pairs.pipe("sh -c 'cat >/dev/null; cat sent.txt'").collect() == ["mine"]
    pairs.saveAsNewAPIHadoopFile("pairs", "org.apache.hadoop.mapreduce.lib.output.TextOutputFormat")
    subprocess.run("grep -q v pairs/part-* && rm -r pairs", shell=True, check=True)
    assert "submit it with --chdir /srv" in refusal(lambda: hearth_spark.connect(chdir="/srv"))


def project():
    spark = hearth_spark.connect(project=".")
    use_relative_paths(spark)
    beside = Path(__file__).with_name("rates.csv")
    assert spark.read.text(str(beside)).first()[0] == "3"
    assert "Permission denied" in refusal(lambda: beside.write_text("4"))
    assert "Permission denied" in in_udf(
        spark, lambda: refusal(lambda: Path(helpers.__file__).with_name("new").touch())
    )
    assert "No module named" in in_udf(spark, lambda: refusal(lambda: __import__("only_in_directory")))
    print("ok project", flush=True)
    spark.read.csv("rates.csv")


def private():
    spark = hearth_spark.connect()
    Path("history").mkdir()
    Path("history/old").touch()
    print(refusal(lambda: spark.range(1).write.csv("history", mode="overwrite")))
    assert Path("history/old").exists()


def notebook():
    """Runs on the laptop, which has the directory too."""
    directory, *sent = sys.argv[2:]
    os.chdir(directory)
    spark = hearth_spark.connect(chdir=".", project=sent[0] if sent else None)
    use_relative_paths(spark)
    assert "nothing to download" in refusal(lambda: hearth_spark.download("history"))

    def batch(rows, _):
        write("from-batch", f"{helpers.version()} {rows.count()}")

    stream = spark.readStream.text("history").writeStream.foreachBatch(batch).trigger(availableNow=True)
    stream.option("checkpointLocation", "checkpoint").start().awaitTermination()
    print("batch:", Path("from-batch").read_text())


if __name__ == "__main__":
    globals()[sys.argv[1]]()
