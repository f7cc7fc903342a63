"""Checks what becomes of a project's files. Each mode prints "ok STEP" after each of its steps.

usage: project_files.py fill|local|notebook|other PROPERTIES_FILE, or job, or compare - PATH...

"fill" creates the project in the current directory, and "local" writes to a copy of it in ../expected. Both use a local
Spark. Delta Lake is tested if the properties name it.
"""

import itertools
import os
import re
import shutil
import subprocess
import sys
import time
from pathlib import Path

from pyspark.errors import AnalysisException
from pyspark.sql import SparkSession

MODE, PROPERTIES = (sys.argv[1:] + [None])[:2]
NOT_SENT, OUTDATED = "was not sent with the project", "call connect() again"


def want(got, wanted):
    assert got == wanted, f"got {got!r}, want {wanted!r}"


def want_refused(what, action, text):
    try:
        action()
    except Exception as error:
        assert not isinstance(error, AnalysisException), f"{what}: a program would take this for no data: {error}"
        assert text in str(error), f"{what}: want {text!r}, got {error}"
    else:
        raise AssertionError(f"{what}: want an error with {text!r}")


def rows(*ids, day=1):
    return spark.sql("SELECT CAST(id AS BIGINT) id, day FROM VALUES %s t(id, day)" % ", ".join(f"({i}, {day})" for i in ids))


def ids(frame):
    return sorted(row.id for row in frame.select("id").collect())


def read(path):
    return ids(spark.read.parquet(path))


def has_delta():
    return "delta" in (spark.conf.get("spark.sql.extensions", "") or "")


def fill():
    Path(".gitignore").write_text("data/\nparts/p=39/\nscratch/\n")
    Path("in.csv").write_text("id\n1\n")
    seed("data")
    seed("sent")
    stream("data/streamed", "data/checkpoint")
    for i in range(40):
        Path(f"parts/p={i}").mkdir(parents=True)
        Path(f"parts/p={i}/a.csv").write_text(f"{i}\n")
    Path("scratch").mkdir()
    for i in range(5001):  # too many to list
        Path(f"scratch/{i}").touch()


def seed(top):
    rows(11, 21).write.parquet(f"{top}/history")
    rows(1).union(rows(2, day=2)).write.partitionBy("day").parquet(f"{top}/days")
    rows(5).write.parquet(f"{top}/old")
    if has_delta():
        rows(1, 2).write.format("delta").save(f"{top}/delta")


def stream(path, checkpoint):
    source = spark.readStream.schema("id LONG").parquet("sent/history")
    source.writeStream.trigger(availableNow=True).start(path, checkpointLocation=checkpoint).awaitTermination()


def write_in_every_way():
    """Yields the path of each new dataset after writing it."""
    from pyspark.ml.feature import StringIndexer

    rows(1, 2).write.parquet("data/new")
    yield "data/new"
    spark.sql("INSERT OVERWRITE DIRECTORY 'by-sql' USING parquet SELECT 4L AS id")
    yield "by-sql"
    rows(5).write.parquet("artifacts/scores")  # Spark has its own files in artifacts
    yield "artifacts/scores"
    rows(6).write.partitionBy("day").parquet("_staged/days")
    yield "_staged/days"
    StringIndexer(inputCol="id", outputCol="index").fit(rows(7, 7, 8)).write().overwrite().save("model")
    yield "model"
    stream("streamed", "checkpoint")
    yield "streamed"


def changes_of(top, old):
    """Returns, for each dataset of seed, a function that changes it."""

    def merge():
        rows(2, 3).createOrReplaceTempView("changes")
        table = spark.read.format("delta").load(f"{top}/delta").inputFiles()[0].rpartition("/")[0]
        spark.sql(f"MERGE INTO delta.`{table}` t USING changes c ON t.id = c.id WHEN NOT MATCHED THEN INSERT *")

    dynamic = rows(9, day=2).write.mode("overwrite").option("partitionOverwriteMode", "dynamic").partitionBy("day")
    return {
        old: lambda: rows(3).write.mode("overwrite").option("path", old).save(),
        f"{top}/history": lambda: rows(31).write.mode("append").parquet(f"{top}/history"),
        f"{top}/days": lambda: dynamic.parquet(f"{top}/days"),
        **({f"{top}/delta": merge} if has_delta() else {}),
    }


def change(top, old):
    """Yields the path of each dataset after changing it."""
    for path, action in changes_of(top, old).items():
        action()
        yield path


def contents(path):
    """Reads a dataset on this machine, without Spark."""
    import json

    import pandas

    path = Path(path)
    if path.name == "model":
        return [list(labels) for labels in pandas.read_parquet(path / "data").labelsArray[0]]
    if path.name == "delta":
        actions = [json.loads(line) for log in sorted(path.glob("_delta_log/*.json")) for line in log.open()]
        live = {a["add"]["path"] for a in actions if "add" in a} - {a["remove"]["path"] for a in actions if "remove" in a}
        return sorted(id for name in live for id in pandas.read_parquet(path / name).id)
    return sorted(pandas.read_parquet(path).id)


def check_left_out():
    one, day = rows(31), rows(3, day=3)
    many = [f"parts/p={i}" for i in range(40)]  # executors list more than 32 directories
    refused = {
        "read": lambda: read("data/history"),
        "schema": lambda: spark.read.parquet("data/history").columns,
        "glob": lambda: read("data/hist*"),
        "SQL": lambda: spark.sql("SELECT * FROM parquet.`data/history`").collect(),
        "glob in SQL": lambda: spark.sql("SELECT * FROM parquet.`data/hist*`").collect(),
        "table": lambda: spark.sql("CREATE TABLE t USING parquet LOCATION '%s/data/history'" % directory()).collect(),
        "stream's output": lambda: spark.read.schema("id LONG").parquet("data/streamed").collect(),
        "stream's input": lambda: spark.readStream.schema("id LONG").parquet("data/history").writeStream.format("noop").trigger(availableNow=True).start().awaitTermination(),
        "stream's checkpoint": lambda: stream("elsewhere", "data/checkpoint"),
        "stream's sink": lambda: stream("data/streamed", "elsewhere"),
        "listing by executors": lambda: spark.read.csv(many).count(),
        "listing of only what is missing": lambda: spark.read.parquet(*["data/history"] * 40).columns,
        "append": lambda: one.write.mode("append").parquet("data/history"),
        "ignore": lambda: one.write.mode("ignore").parquet("data/history"),
        "errorifexists": lambda: one.write.parquet("data/history"),
        "dynamic overwrite": lambda: day.write.mode("overwrite").option("partitionOverwriteMode", "dynamic").partitionBy("day").parquet("data/days"),
        "unlisted directory": lambda: read("scratch/anything"),
    }
    if has_delta():
        refused["Delta"] = lambda: spark.read.format("delta").load("data/delta").collect()
        refused["replaceWhere"] = lambda: one.write.format("delta").mode("overwrite").option("replaceWhere", "day = 1").save("data/delta")
    if MODE == "job":
        refused["RDD"] = lambda: spark.sparkContext.textFile("parts/*").count()
    for what, action in refused.items():
        want_refused(what, action, NOT_SENT)

    spark.sql("CREATE TABLE parts(id STRING, p INT) USING csv PARTITIONED BY (p) LOCATION '%s/parts'" % directory())
    want_refused("static overwrite", lambda: spark.sql("INSERT OVERWRITE parts PARTITION (p=1) SELECT 'x'"), NOT_SENT)
    want(spark.read.csv("parts/p=1").count(), 1)  # the refusal has deleted nothing
    if MODE == "job":
        check_written_by_python()
    check_overwrites()
    try:
        read("data/nowhere")
    except AnalysisException:
        print("ok left out", flush=True)
    want_refused("outside", lambda: one.write.parquet("../outside"), "outside the cluster's copy")


def check_overwrites():
    one, day = rows(31), rows(3, day=3)
    day.drop("day").write.mode("overwrite").parquet("data/days/day=3")
    want(read("data/days/day=3"), [3])
    want_refused("read after a write below", lambda: read("data/days"), NOT_SENT)
    for path in "data/days", "scratch/anything":
        one.write.mode("overwrite").parquet(path)
        day.write.mode("append").parquet(path)
        want(read(path), [3, 31])


def check_written_by_python():
    """The driver's own code replaces files that were left out."""
    for path in Path("parts/p=39/a.csv"), Path("scratch/0"):
        path.parent.mkdir(exist_ok=True)
        path.write_text("7\n")
        want(spark.read.csv(str(path)).first()[0], "7")
    want((spark.read.csv("parts").count(), spark.read.csv("parts/*").count()), (40, 40))


def directory():
    return spark.read.text("in.csv").inputFiles()[0].rpartition("/")[0]


def snapshot():
    return {path: path.is_file() and path.read_bytes() for path in Path().rglob("*")}


def connect():
    global spark
    spark = hearth_spark.connect(project=".", scratch=True, conf=PROPERTIES)


def check_output():
    seed("own")
    for path in itertools.chain(write_in_every_way(), change("own", "own/old")):
        want(len([line for line in said if f'download("{path}")' in line]), 1)
        if path not in ("model", "streamed"):  # these consist of two datasets
            assert any(f'download("{path}")' in line for line in said), said
        copy = hearth_spark.download(path, out="../downloads")
        want(contents(copy), contents(Path("../expected", path)))
    count = len(said)
    rows(3).write.mode("overwrite").parquet("own/old")
    want(said[count:], [])
    print("ok output", flush=True)


def check_other_notebook():
    rows(41).write.mode("append").parquet("own/history")
    subprocess.run([sys.executable, __file__, "other", PROPERTIES], check=True)
    connect()
    want((read("own/history"), read("own/old")), ([11, 21, 31, 41], [3, 4]))
    print("ok other notebook", flush=True)


def check_downloads():
    first, second = hearth_spark.download("by-sql"), hearth_spark.download("by-sql")
    assert first != second and contents(first) == contents(second) == [4]
    session = spark
    connect()
    assert spark is session, "a download has become a part of the project"

    for path in "own/days", "data/new":
        hearth_spark.download(path, out=".")
    for _ in range(2):  # both sides have the same files, although Git ignores one of the datasets
        want((read("own/days"), read("data/new")), ([1, 9], [1, 2]))
        connect()
    shutil.rmtree("own/days")
    connect()
    rows(1).write.mode("append").parquet("own/days")
    want(read("own/days"), [1])
    print("ok downloads", flush=True)


def check_changes():
    import pandas

    csv = lambda: spark.read.csv("in.csv", header=True, schema="id LONG")
    earlier, cached = csv(), spark.read.option("header", "true").csv("in.csv").cache()
    earlier.createOrReplaceTempView("v")
    want((ids(earlier), ids(cached)), ([1], ["1"]))
    seen = spark.readStream.format("rate").load().crossJoin(csv()).writeStream.format("noop").start()
    batches = spark.readStream.format("rate").load().writeStream
    batches = batches.foreachBatch(lambda batch, _: batch.sparkSession.read.text("in.csv").count()).start()

    Path("in.csv").write_text("id\n1\n")
    want(ids(csv()), [1])  # saved without a change
    Path("in.csv").write_text("id\n2\n")
    pandas.DataFrame({"id": [51]}).to_parquet("sent/history/more.parquet")
    pandas.DataFrame({"id": [52]}).to_parquet("data/fresh.parquet")
    Path("own/history").mkdir(parents=True)
    pandas.DataFrame({"id": [53]}).to_parquet("own/history/more.parquet")
    shutil.rmtree("sent/days")
    for what, action in {
        "read": lambda: ids(csv()),
        "earlier DataFrame": earlier.collect,
        "iterator": lambda: list(earlier.toLocalIterator()),
        "view": lambda: spark.sql("SELECT (SELECT max(id) FROM v)").collect(),
        "added file": lambda: read("sent/history"),
        "glob": lambda: read("sent/history/*.parquet"),
        "new path": lambda: spark.read.parquet("data/fresh.parquet").columns,
        "append after rmtree": lambda: rows(1).write.mode("append").parquet("sent/days"),
        "added to Spark's dataset": lambda: read("own/history"),
    }.items():
        want_refused(what, action, OUTDATED)
    want((ids(cached), read("sent/old")), (["1"], [5]))
    for query in seen, batches:
        batch = (query.lastProgress or {"batchId": 0})["batchId"]
        while (query.lastProgress or {"batchId": 0})["batchId"] < batch + 2:
            assert query.isActive, query.exception()
            time.sleep(0.2)
        query.stop()

    before = snapshot()
    try:
        connect()
    except hearth_spark.HearthError as error:
        download = re.search("`hearth (job download .* own/history)`.*restart=True", str(error))[1]
    want(snapshot(), before)
    subprocess.run([Path(sys.executable).with_name("hearth"), *download.split(), "--out", "../saved"], check=True)
    want(contents("../saved/own/history"), [11, 21, 31, 41])
    shutil.move("own/history", "../mine")
    connect()
    want((ids(csv()), read("sent/history"), read("own/history")), ([2], [11, 21, 51], [11, 21, 31, 41]))
    rows(1).write.mode("append").parquet("sent/days")
    want(read("sent/days"), [1])
    want_refused("added to an ignored directory", lambda: read("data/fresh.parquet"), NOT_SENT)
    print("ok changes", flush=True)


def check_absolute_paths():
    path = os.path.abspath("sent/old")
    try:
        want(read(path), [5])
        print("ok absolute path is shared", flush=True)
    except AnalysisException as error:
        assert 'use the relative path "sent/old"' in str(error), error
        print("ok absolute path is refused", flush=True)


if MODE in ("fill", "local"):
    builder = SparkSession.builder.master("local[1]")
    for line in Path(PROPERTIES).read_text().splitlines():
        builder = builder.config(*line.split("=", 1))
    spark = builder.config("spark.sql.warehouse.dir", "../warehouse").getOrCreate()
    print("ok local", fill() if MODE == "fill" else [seed("own"), *write_in_every_way(), *change("sent", "data/old"), *change("own", "own/old")], flush=True)
elif MODE == "job":
    spark = SparkSession.builder.getOrCreate()
    check_left_out()
    print("ok job", *write_in_every_way(), *change("sent", "data/old"), flush=True)
elif MODE == "other":
    import hearth_spark

    connect()
    rows(4).write.mode("append").parquet("own/old")
elif MODE == "compare":
    for path in sys.argv[3:]:
        want(contents(path), contents(Path("../expected", path)))
    print("ok compare", flush=True)
else:
    import logging

    import hearth_spark

    said = []
    logging.getLogger("hearth_spark").addFilter(lambda record: said.append(record.getMessage()) or True)
    original = snapshot()
    connect()
    check_left_out()
    check_output()
    check_other_notebook()
    check_absolute_paths()
    want(snapshot(), original)
    print("ok unchanged", flush=True)
    check_downloads()
    check_changes()
