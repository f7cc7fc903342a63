"""Checks that a write gives what local Spark gives, or is refused before it has changed anything.

usage: writes.py local|scheduled|manual|unsent|client SHARED_DIR

"local" runs each case twice on one machine, and saves the results for the other modes. "scheduled" has --scratch,
and "unsent" has no project. Each case prints "ok NAME".
Delta Lake is tested if the properties name it.
"""

from __future__ import annotations

import json
import os
import shutil
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

from pyspark.sql import DataFrame, SparkSession

MODE, SHARED = sys.argv[1], Path(sys.argv[2])
EXPECTED = SHARED / "expected.json"
LASTING = SHARED / MODE
builder = SparkSession.builder
if MODE == "manual":
    builder = builder.config("spark.driver.extraJavaOptions", "-Duser.timezone=Asia/Tokyo")
spark = builder.getOrCreate()
sql = spark.sql
HAS_DELTA = "delta" in (spark.conf.get("spark.sql.extensions", "") or "")
Case = Callable[[], Any]


def rows(day: int = 1) -> DataFrame:
    return sql(f"SELECT 42 AS amount, {day} AS day")


def count(path: object) -> int:
    return spark.read.parquet(str(path)).count()


def table(name: str, *statements: str) -> int:
    for statement in statements:
        sql(statement)
    return spark.table(name).count()


def stream(checkpoint: object, output: object) -> int:
    source = spark.readStream.schema("value STRING").text(str(SHARED / "in"))
    writer = source.writeStream.trigger(availableNow=True).option("checkpointLocation", str(checkpoint))
    writer.start(str(output)).awaitTermination()
    return count(output)


def unnamed_stream() -> int:
    source = spark.readStream.schema("value STRING").text(str(SHARED / "in"))
    writer = source.dropDuplicates().writeStream  # executors keep state in the driver's temporary directory
    writer.trigger(availableNow=True).format("memory").queryName("seen").start().awaitTermination()
    return spark.table("seen").count()


def loop(path: str) -> int:
    for day in 1, 2:
        rows(day).write.mode("append").parquet(path)
    return count(path)


def dynamic(frame: DataFrame) -> Any:
    return frame.write.mode("overwrite").option("partitionOverwriteMode", "dynamic")


def hadoop_delete(path: str) -> None:
    name = spark._jvm.org.apache.hadoop.fs.Path(path)
    name.getFileSystem(spark._jsc.hadoopConfiguration()).delete(name, True)


def append_after_rmtree() -> int:
    if Path("chunks").exists():
        shutil.rmtree("chunks")
    return loop("chunks")


def batches_after_rmtree() -> int:
    shutil.rmtree("chk", ignore_errors=True)
    counts = []
    source = spark.readStream.schema("value STRING").text(str(SHARED / "in"))
    writer = source.writeStream.foreachBatch(lambda batch, _: counts.append(batch.count()))
    writer.trigger(availableNow=True).option("checkpointLocation", "chk").start().awaitTermination()
    return sum(counts)


def presuming(run: int) -> dict[str, Case]:
    """On one machine, the second run of each case has another result than the first."""
    create = "CREATE TABLE IF NOT EXISTS"
    return {
        "append": lambda: loop("history"),
        "append to what was sent": lambda: (rows().write.mode("append").csv("sent"), spark.read.csv("sent").count())[1],
        "ignore": lambda: (
            rows(run).write.mode("ignore").parquet("first"),
            spark.read.parquet("first").first().day - run,
        )[1],
        "dynamic overwrite": lambda: (dynamic(rows(run)).partitionBy("day").parquet("days"), count("days"))[1],
        "IF NOT EXISTS": lambda: table(
            "revenue", f"{create} revenue (a INT) USING parquet", "INSERT INTO revenue VALUES (42)"
        ),
        "IF NOT EXISTS AS": lambda: table("c", f"{create} c USING parquet AS SELECT * FROM range({run})") - run,
        "saveAsTable": lambda: (rows().write.mode("append").saveAsTable("saved"), table("saved"))[1],
        "static overwrite": lambda: table(
            "parts",
            "DROP TABLE IF EXISTS parts",
            f"CREATE TABLE parts (a INT, day INT) USING parquet PARTITIONED BY (day) LOCATION '{Path.cwd()}/parts'",
            f"INSERT OVERWRITE parts PARTITION (day={run}) VALUES (1)",
            "MSCK REPAIR TABLE parts",
        ),
    }


def self_contained() -> dict[str, Case]:
    """Each case has the same result in every run."""
    cases: dict[str, Case] = {
        "overwrite, then append": lambda: (rows().write.mode("overwrite").parquet("a"), loop("a"))[1],
        "rmtree, then append": append_after_rmtree,
        "append in a new directory": lambda: loop(tempfile.mkdtemp(dir=".") + "/c"),
        "staging table": lambda: table(
            "stage", "CREATE TABLE IF NOT EXISTS stage (a INT) USING parquet", "INSERT OVERWRITE stage VALUES (1)"
        ),
        "the same partitions": lambda: (dynamic(rows()).partitionBy("day").parquet("staged"), count("staged"))[1],
        "rmtree, then foreachBatch": batches_after_rmtree,
        "overwritten table": lambda: (
            dynamic(rows()).partitionBy("day").saveAsTable("o"),
            rows(2).write.mode("append").partitionBy("day").saveAsTable("o"),
            table("o"),
        )[2],
        "stream that ends with the job": lambda: stream("checkpoint", "streamed"),
        "stream without a checkpoint": unnamed_stream,
    }
    if HAS_DELTA:
        cases["Delta scratch table"] = lambda: table(
            "e", "CREATE OR REPLACE TABLE e (a INT) USING delta", "INSERT INTO e VALUES (1)"
        )
    return cases


def lasting() -> dict[str, Case]:
    """Each run of these cases builds on the last."""
    create = f"CREATE TABLE IF NOT EXISTS kept (a INT) USING parquet LOCATION '{LASTING}/kept'"
    return {
        "lasting append": lambda: loop(f"{LASTING}/history"),
        "lasting table": lambda: (
            (LASTING / "kept").mkdir(parents=True, exist_ok=True),
            table("kept", create, "INSERT INTO kept VALUES (1)"),
        )[1],
        "lasting stream": lambda: stream(LASTING / "checkpoint", LASTING / "streamed"),
    }


def files(top: object) -> set[Path]:
    return {
        path
        for path in Path(str(top)).rglob("*")
        if path.is_file() and "/.hearth" not in f"/{path}" and path.name not in ("stdout", "stderr")
    }


def want_refused(name: str, case: Case, *texts: str, watched: object = ".") -> None:
    before = files(watched)
    try:
        got = case()
    except Exception as error:
        message = str(error)
    else:
        raise AssertionError(f"{name}: got {got}, want a refusal")
    assert all(text in message for text in texts), f"{name}: want {texts}, got {message}"
    assert files(watched) == before, f"{name}: the refusal has changed {files(watched) ^ before}"
    print("ok", name, flush=True)


def want_as_local(cases: dict[str, Case], run: int) -> None:
    expected = json.loads(EXPECTED.read_text())[run - 1]
    for name, case in cases.items():
        got = case()
        assert got == expected[name], f"{name}: got {got} in run {run}, and local Spark {expected[name]}"
        print("ok", name, flush=True)


def check_checkpoints() -> None:
    ends = "ends with this job"
    want_refused("relative checkpoint", lambda: stream("ingest", LASTING / "ingested"), ends, watched=LASTING)
    if MODE == "manual":
        want_refused("foreachBatch", batches_after_rmtree, ends)
    want_refused(
        "local checkpoint", lambda: stream("/tmp/checkpoint", LASTING / "ingested"), "does not share", watched=LASTING
    )


def check_unsent() -> None:
    """The submitter has the directories data and spark-warehouse. The job has chosen RawLocalFileSystem."""
    Path("data/history").mkdir(parents=True)
    cases: dict[str, Case] = {
        "append": lambda: loop("data/history"),
        "append by absolute path": lambda: loop(f"{Path.cwd()}/data/history"),
        "ignore": lambda: rows().write.mode("ignore").parquet("data/first"),
        "dynamic overwrite": lambda: dynamic(rows()).partitionBy("day").parquet("data/days"),
    }
    if HAS_DELTA:
        cases["Delta"] = lambda: rows().write.format("delta").mode("append").save("data/delta")
    for name, case in cases.items():
        want_refused(name, case, "your directory 'data' was not sent")
    rows().write.mode("overwrite").parquet("data/overwritten")
    rows().write.parquet("data/created")
    hadoop_delete("data/deleted")
    assert [loop(f"data/{name}") for name in ("overwritten", "created", "deleted")] == [3, 3, 2]
    assert loop("elsewhere") == 2
    assert table("kept", "CREATE TABLE kept (a INT) USING parquet", "INSERT INTO kept VALUES (1)") == 1
    assert Path("elsewhere/_SUCCESS").exists()
    assert not list(Path("elsewhere").glob(".*.crc")), "the job's file system writes no checksums"
    print("ok unsent", flush=True)


def check_unshared() -> None:
    """Runs with executors on another host. Every refusal must leave the old data."""
    top = Path(tempfile.mkdtemp(dir="/tmp"))
    for name in "old/part-0", "model/metadata/part-0", "model/metadata/_SUCCESS":
        (top / name).parent.mkdir(parents=True, exist_ok=True)
        (top / name).write_text("1\n")
    old, new, sc = str(top / "old"), str(top / "new"), spark.sparkContext
    indexer = spark._jvm.org.apache.spark.ml.feature.StringIndexer()  # pyspark.ml would need NumPy
    text_format = "org.apache.hadoop.mapreduce.lib.output.TextOutputFormat"
    cases: dict[str, Case] = {
        "overwrite": lambda: rows().write.mode("overwrite").csv(old),
        "append": lambda: rows().write.mode("append").csv(old),
        "dynamic overwrite": lambda: dynamic(rows()).partitionBy("day").csv(old),
        "directory": lambda: sql(f"INSERT OVERWRITE DIRECTORY '{old}' USING csv SELECT 1"),
        "table": lambda: rows().write.option("path", new).saveAsTable("t"),
        "RDD": lambda: sc.parallelize([1], 1).saveAsTextFile(new),
        "Hadoop file": lambda: sc.parallelize([(1, 1)], 1).saveAsNewAPIHadoopFile(new, text_format),
        "model": lambda: indexer.write().overwrite().save(str(top / "model")),
        "stream": lambda: stream(LASTING / "checkpoint", new),
        "RDD checkpoint": lambda: (sc.setCheckpointDir(str(top / "checkpoints")), rows().checkpoint()),
    }
    if HAS_DELTA:
        cases["Delta"] = lambda: rows().write.format("delta").save(str(top / "delta"))
    if sc.getConf().get("spark.submit.deployMode") == "client":
        os.chdir(top)
        cases["relative path"] = lambda: rows().write.mode("overwrite").csv("relative")
    for name, case in cases.items():
        want_refused(name, case, "cannot write to", "does not share with its driver", watched=top)
    shared = tempfile.mkdtemp(dir=SHARED)
    Path(shared).chmod(0o777)
    for _ in range(2):
        rows().write.mode("overwrite").parquet(shared + "/out")
    assert count(shared + "/out") == 1
    assert unnamed_stream() == 1
    assert not list(Path(shared).rglob(".hearth*")), "a marker was left behind"
    print("ok shared", flush=True)


if MODE == "local":
    results = []
    for run in 1, 2:
        results.append({})
        for name, case in (presuming(run) | self_contained() | lasting()).items():
            results[-1][name] = case()
            print("ok", run, name, flush=True)
    same = [name for name in presuming(0) if results[0][name] == results[1][name]]
    differing = [name for name in self_contained() if results[0][name] != results[1][name]]
    assert not same + differing, f"these cases are in the wrong group: {same}, {differing}"
    EXPECTED.write_text(json.dumps(results))
elif MODE == "scheduled" and LASTING.exists():
    want_as_local(lasting(), 2)
    want_as_local({"append": presuming(1)["append"]}, 1)
elif MODE == "scheduled":
    want_as_local(self_contained() | lasting(), 1)
    check_checkpoints()
elif MODE == "manual":
    assert sql("SELECT hour(timestamp_seconds(0))").first()[0] == 9, "the builder's time zone has no effect"
    want_as_local(presuming(1), 1)
    check_checkpoints()
    check_unshared()
elif MODE == "unsent":
    check_unsent()
    check_unshared()
else:
    check_unshared()
print("ok all", flush=True)
