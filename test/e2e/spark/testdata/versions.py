"""Checks that a program gets the result of a local Spark, or an error, after a project's file has changed.

usage: versions.py local|job|files|notebook PROPERTIES_FILE [SHARED_DIRECTORY]

"local" runs every case with a local Spark, which must give the expected result where the cluster may refuse.
"""

import os
import shutil
import sqlite3
import subprocess
import sys
import time
from contextlib import closing, suppress
from pathlib import Path
from typing import Any, Callable

from pyspark.sql import SparkSession
from pyspark.sql.functions import udf

MODE, PROPERTIES = sys.argv[1:3]
IN_DRIVER, ON_LAPTOP = "the driver has changed '%s'", "'%s' has changed on your machine"
RELATIVE = "cannot write to the relative path '%s"


def check(name: str, action: Callable[[], Any], local: Any, refusal: str = "") -> None:
    """Wants a local Spark to give local. The cluster must give the same, or else fail with refusal if that is set."""
    if MODE == "local":
        refusal = ""
    try:
        got = action()
    except Exception as error:
        if not refusal or refusal not in str(error):
            raise AssertionError(f"{name}: want {refusal or local!r}") from error
        if "relative path" in refusal and "\n" in str(error):
            raise AssertionError(f"{name}: want one line, without a stack trace") from error
    else:
        if refusal or got != local:
            raise AssertionError(f"{name}: got {got!r}, want {refusal or local!r}")
    print("ok", name, flush=True)


def in_udf(function: Callable[[], Any]) -> Callable[[], str]:
    return lambda: spark.range(0, 1, 1, 1).select(udf(lambda: str(function()))()).collect()[0][0]


def read(name: str) -> Callable[[], str]:
    return in_udf(lambda: Path(name).read_text())


def write(name: str, text: str, mode: str = "w") -> None:
    Path(name).parent.mkdir(parents=True, exist_ok=True)
    with Path(name).open(mode) as file:
        file.write(text)


def query(statement: str) -> Any:
    with closing(sqlite3.connect("rates.db")) as database, database:
        return database.execute(statement).fetchall()


def total(pattern: str) -> int:
    return sum(int(line) for path in Path().glob(pattern) for line in path.read_text().split())


def with_default() -> str:
    with suppress(OSError):
        if Path("rate.txt").is_file():
            return Path("rate.txt").read_text()
    return "default"


def check_udfs(changed: str) -> None:
    """The UDF's Python is already running when the files change."""
    check("before", read("rate.txt"), "1")
    write("same.txt", "1")
    write("app.log", "driver\n", "a")
    write("scratch.txt", "driver")
    write("cache/model.bin", "1")
    check("other files", read("same.txt"), "1")
    check("a UDF logs", in_udf(lambda: write("app.log", "udf\n", "a")), "None")
    check("a UDF's own file", in_udf(lambda: write("scratch.txt", "udf") or Path("scratch.txt").read_text()), "udf")
    check("a UDF's cache", in_udf(lambda: Path("cache").is_dir() or write("cache/model.bin", "1") or True), "True")

    write("rate.txt", "5")
    write("conf/new", "5")
    os.utime("conf/new", (0, 0))
    Path("conf/new").replace("conf/renamed.txt")
    query("UPDATE rates SET rate = 5")
    write("days/d=2/a.csv", "5")
    Path("parts/b.csv").unlink()
    check("rewritten", read("rate.txt"), "5", changed % "rate.txt")
    check("with a default", in_udf(with_default), "5", changed % "rate.txt")
    check("renamed", read("conf/renamed.txt"), "5", changed % "conf/renamed.txt")
    check("native code", in_udf(lambda: query("SELECT rate FROM rates")), "[(5,)]", "unable to open database")
    check("a command", in_udf(lambda: subprocess.check_output(["cat", "rate.txt"])), "b'5'", "non-zero exit status")
    check("added", in_udf(lambda: total("days/*/*.csv")), "6", changed % "days/d=2/a.csv")
    check("deleted", in_udf(lambda: total("parts/*.csv")), "1")


def check_job() -> None:
    check("before the session", read("early.txt"), "5", IN_DRIVER % "early.txt")
    rdd = spark.sparkContext.parallelize(["rate.txt"], 1)
    check("RDD", rdd.map(lambda name: Path(name).read_text()).collect, ["5"], IN_DRIVER % "rate.txt")
    spark.range(5, 6).write.mode("overwrite").csv("sent")
    check("overwritten by Spark", in_udf(lambda: total("sent/*.csv")), "5", IN_DRIVER[:-3])

    not_sent = "was not sent with the project"
    assert Path("orders/all.csv").exists() == (MODE == "local")
    for directory in "orders", "ignored":
        name = f"{directory}/all.csv"
        write(name, "3\n", "a")
        for path in name, directory, f"{directory}/*.csv":
            check(f"appended to {path}", lambda path=path: spark.read.text(path).count(), 3, not_sent)
        write(name, "4\n")
        write(name, "5\n", "a")
        check(f"replaced {name}", lambda name=name: spark.read.text(name).count(), 2)


def check_added_files() -> None:
    """Runs without a project. The submitter's Hadoop configuration names HDFS, and the workers have none."""
    check("before", read("rate.txt"), "1")
    write("rate.txt", "5")
    write("same.txt", "1")
    check("other files", read("same.txt"), "1")
    check("rewritten", read("rate.txt"), "5", "Permission denied: 'rate.txt'")
    check("no scheme", lambda: overwrite("out", 1), None, "puts that path on hdfs,")
    check("a scheme", lambda: overwrite(f"file://{Path.cwd()}/out", 1), ["1"])


def overwrite(path: str, value: int) -> list:
    spark.range(value, value + 1, 1, 1).write.mode("overwrite").csv(path)
    return [row[0] for row in spark.read.csv(path).collect()]


def append_after_rmtree() -> int:
    if Path("out").exists():
        shutil.rmtree("out")
    spark.range(0, 5, 1, 1).write.mode("append").parquet("out")
    return spark.read.parquet("out").count()


def check_stale_read() -> None:
    check("an old version", lambda: overwrite("totals", 5) and total("totals/*.csv"), 5, RELATIVE % "totals")


def check_relative_writes() -> None:
    """A notebook's Python would not see these writes."""
    for _ in range(2):
        check("rmtree, then append", append_after_rmtree, 5, RELATIVE % "out")
    check("a new dataset", lambda: overwrite("sums", 10) and total("sums/*.csv"), 10, RELATIVE % "sums")
    check_stale_read()


def check_other_writes() -> None:
    from pyspark.ml.feature import Binarizer

    stream = spark.readStream.schema("id LONG").csv("sent").writeStream.trigger(availableNow=True)
    shared = f"{sys.argv[3]}/notebook"
    for name, action in {
        "sent": lambda: Binarizer().write().overwrite().save("sent"),
        "model": lambda: Binarizer().save("model"),
        "by-sql": lambda: spark.sql("INSERT OVERWRITE DIRECTORY 'by-sql' USING csv SELECT 1"),
        "streamed": lambda: stream.start("streamed", checkpointLocation=f"{shared}/checkpoint"),
        "state": lambda: stream.start(f"{shared}/streamed", checkpointLocation="state"),
    }.items():
        check(name, action, None, RELATIVE % name)
    check("the refusal has deleted nothing", lambda: spark.read.csv("sent").count(), 1)
    check("shared storage", lambda: overwrite(f"{shared}/out", 5), ["5"])
    for mode in "append", "overwrite", "append":
        spark.range(0, 1, 1, 1).write.saveAsTable("t", mode=mode)
    check("tables", lambda: (spark.table("t").count(), spark.sql("DROP TABLE t").count()), (2, 0))


def check_modules() -> None:
    def rate(_: Any = None) -> str:
        return str(__import__("helpers").RATE) + Path("rate.txt").read_text()

    def refused(action: Callable[[], Any], text: str) -> None:
        check("refused", action, None, text)

    def stream() -> Any:
        return spark.readStream.format("rate").load().select(udf(rate)("value")).writeStream

    spark.sparkContext.setLogLevel("WARN")
    spark.udf.register("rate", lambda: rate())
    running = stream().format("noop").start()
    assert in_udf(rate)() == "15"
    write("rate.txt", "7")
    refused(in_udf(rate), ON_LAPTOP % "rate.txt")
    refused(lambda: stream().foreachBatch(lambda rows, _: None).start(), ON_LAPTOP % "rate.txt")
    refused(lambda: stream().format("noop").start().awaitTermination(), ON_LAPTOP % "rate.txt")
    write("unused.py", "RATE = 2")
    refused(in_udf(lambda: __import__("unused").RATE), ON_LAPTOP % "unused.py")
    assert in_udf(lambda: __import__("helpers").RATE)() == "1"
    write("helpers.py", "RATE = 2")
    refused(in_udf(lambda: __import__("helpers").RATE), ON_LAPTOP % "helpers.py")  # only the UDF's Python has it
    sys.path.append(str(Path.cwd()))
    __import__("helpers")
    for action in (
        in_udf(lambda: 1),
        lambda: spark.sql("SELECT (SELECT rate())").collect(),
        lambda: stream().format("noop").start().awaitTermination(),
    ):
        refused(action, ON_LAPTOP % "helpers.py")
    assert spark.range(3).count() == 3
    batch = (running.lastProgress or {"batchId": 0})["batchId"]
    while (running.lastProgress or {"batchId": 0})["batchId"] < batch + 2:
        assert running.isActive, running.exception()
        time.sleep(0.2)
    running.stop()
    connect()
    assert in_udf(rate)() == "27"
    print("ok modules", flush=True)


def connect() -> None:
    import hearth_spark

    global spark
    spark = hearth_spark.connect(project=".", exclude="orders", conf=PROPERTIES)


if MODE in ("local", "job"):
    write("early.txt", "5")
    builder = SparkSession.builder.master("local[1]") if MODE == "local" else SparkSession.builder
    spark = builder.config("spark.ui.enabled", "false").getOrCreate()
    check_udfs(IN_DRIVER)
    check_job()
    if MODE == "local":
        check_relative_writes()
elif MODE == "files":
    spark = SparkSession.builder.getOrCreate()
    check_added_files()
else:
    connect()
    check_udfs(ON_LAPTOP)
    check_relative_writes()
    check_other_writes()
    connect()
    check_modules()
    spark = __import__("hearth_spark").connect(conf=PROPERTIES)
    check_stale_read()
