"""Edits a project without packaging in the current directory, on a `hearth dev` that has the same HOME."""

import io
import logging
import os
import signal
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import hearth_spark
from pyspark import SparkConf
from pyspark.sql import SparkSession
from pyspark.sql.functions import udf, udtf
from pyspark.sql.types import IntegerType, StructType
from pyspark.sql.udtf import AnalyzeResult

said = io.StringIO()
logging.basicConfig(handlers=[logging.StreamHandler(said), logging.StreamHandler()], format="%(asctime)s %(message)s")
sys.path.insert(0, os.getcwd())


def edit(version):
    Path("helpers.py").write_text(f"VERSION = 'v{version}'")
    Path("in.csv").write_text(f"v{version}")


def connect():
    return hearth_spark.connect(project=".", scratch=True)


def versions():
    return __import__("helpers").VERSION + " " + Path("in.csv").read_text()


def in_udf(spark, function):
    return spark.range(0, 1, 1, 1).select(udf(function)()).collect()[0][0]


def want(got, wanted):
    assert got == wanted, f"got {got!r}, want {wanted!r}"


def want_error(action, text):
    try:
        action()
    except Exception as error:
        assert text in str(error), f"want {text!r}"
    else:
        raise AssertionError(f"want an error with {text!r}")


def leftovers():
    """Yields each Python process of a session, copy of the project and archive, after the session's ID."""
    for file in Path("/proc").glob("[0-9]*/environ"):
        with suppress(OSError):
            if str(Path.home()) in os.readlink(file.with_name("cwd")):
                for variable in file.read_bytes().split(b"\0"):
                    if variable.startswith(b"SPARK_JOB_ARTIFACT") and b"default" not in variable:
                        yield variable[-36:].decode(), file.with_name("cmdline").read_text()
    for parent, directories, files in os.walk(Path.home()):
        if ".hearth-project" in directories and len(Path(parent).name) == 36:
            yield Path(parent).name, parent
        yield from ((name[8:44], f"{parent}/{name}") for name in files if name.startswith("project-"))


def await_only(spark):
    deadline, current = time.time() + 60, spark.client._server_session_id
    while True:
        found = list(leftovers())
        # For cached data, Spark clones the current session with its archive.
        allowed = {Path(what).parts[-3] for session, what in found if session == current and "/archives/" in what}
        if current in allowed and {session for session, _ in found} <= allowed:
            return
        assert time.time() < deadline, (current, found)
        in_udf(spark, versions)  # the executor's exit would clean up too
        time.sleep(1)


def check_builder(spark):
    conf = SparkConf().setAll([("spark.sql.shuffle.partitions", "3"), ("spark.driver.maxResultSize", "3g")])
    builder = SparkSession.builder.master("local").appName("test").enableHiveSupport().config(conf=conf)
    for get in builder.getOrCreate, SparkSession.active:
        want(ThreadPoolExecutor().submit(get).result(), spark)
    want(spark.conf.get("spark.sql.shuffle.partitions"), "3")


class OnServer:
    @staticmethod
    def analyze():
        return AnalyzeResult(StructType().add(versions(), IntegerType()))

    def eval(self):
        pass


if sys.argv[1] == "crash":
    spark = connect()
    check_builder(spark)
    in_udf(spark, versions)
    exec(sys.argv[2])
    want(said.getvalue().count("forgets the table"), 1)
    os.killpg(0, signal.SIGKILL)

edit(0)
Path("gone.csv").write_text("1")
spark = connect()
executor = in_udf(spark, lambda: Path.cwd().parent.as_posix())
spark.read.csv("gone.csv").write.parquet("out")
want(said.getvalue().count("forgets the table"), 0)
for name in "kept", "other":
    spark.range(0, 3, 1, 1).write.saveAsTable(name)
want(said.getvalue().count("forgets the table"), 1)
Path("report.ipynb").write_text("{}")
want(connect(), spark)

Path("gone.csv").unlink()
for version in range(1, 11):
    edit(version)
    spark = connect()
    want(in_udf(spark, versions), f"v{version} v{version}")
    want(spark.read.text("in.csv").cache().collect()[0][0], f"v{version}")
want((len(spark.table("kept").collect()), len(spark.read.parquet("out").collect())), (3, 1))
want_error(spark.read.csv("gone.csv").collect, "PATH_NOT_FOUND")
want(udtf(OnServer)().columns, ["v10 v10"])
check_builder(spark)
await_only(spark)

for python_path, save in ("", "spark.range(1).writeTo('a').using('parquet').create()"), (sys.argv[1], "spark.sql('CREATE TABLE b (i INT)')"):
    kernel = subprocess.run([sys.executable, __file__, "crash", save], env={**os.environ, "PYTHONPATH": python_path}, start_new_session=True)
    want(kernel.returncode, -signal.SIGKILL)
await_only(spark)
want(in_udf(spark, lambda: Path.cwd().parent.as_posix()), executor)

seen = Path.home() / "seen"
stream = spark.readStream.schema("id LONG").parquet("spark-warehouse/kept").select(udf(versions)()).writeStream
stream.foreachBatch(lambda rows, _: seen.write_text(f"{versions()} {rows.first()[0]}")).trigger(availableNow=True).start().awaitTermination()
want(seen.read_text(), "v10 v10 v10 v10")

spark.stop()  # as a test fixture does
want(in_udf(SparkSession.builder.getOrCreate(), versions), "v10 v10")

bare = hearth_spark.connect()
want_error(lambda: in_udf(bare, versions), 'connect(project=".")')
want_error(bare.read.csv("in.csv").collect, 'connect(project=".")')

Path("notebooks").mkdir()
os.chdir("notebooks")
Path("beside.py").write_text("NAME = 'beside'")
spark = hearth_spark.connect(project="..")  # on four cores, an earlier server must yield
want(spark.read.text("../in.csv").collect()[0][0], "v10")
want(in_udf(spark, lambda: __import__("beside").NAME), "beside")
