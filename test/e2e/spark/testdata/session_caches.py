"""Checks that a notebook reads cached rows only while a session that has cached them lives.

usage: session_caches.py DIRECTORY PYTHON, or DIRECTORY PYTHON child, which runs each line of its input
"""

import os
import signal
import subprocess
import sys
from pathlib import Path

import hearth_spark
from hearth_spark import _connect, _session
from pyspark.sql.connect.session import SparkSession

ROOT = Path(sys.argv[1])
CONF = {"spark.pyspark.python": sys.argv[2], "spark.sql.shuffle.partitions": 1, "spark.ui.enabled": "false"}
spark = hearth_spark.connect(conf=CONF, python="")


def read(session, name):
    return session.read.text(str(ROOT / name))


def add_row(name):
    directory = ROOT / name
    directory.mkdir(parents=True, exist_ok=True)
    (directory / f"{len(list(directory.iterdir()))}.txt").write_text("row\n")


def view(session, name):
    read(session, name).createOrReplaceTempView(name)
    return name


WAYS = {
    "persist": lambda session, name: read(session, name).cache(),
    "statement": lambda session, name: session.sql("CACHE LAZY TABLE " + view(session, name)),
    "catalog": lambda session, name: session.catalog.cacheTable(view(session, name)),
    "select": lambda session, name: session.sql(f"CACHE TABLE c_{name} AS SELECT * FROM {view(session, name)}"),
}


def rows(session, name):
    return len(read(session, name).select("*").collect())


def cache_one_row(session, name, way="persist"):
    """Leaves a directory with two rows, of which the cache has one."""
    add_row(name)
    WAYS[way](session, name)
    rows(session, name)
    add_row(name)


def want(what, name, count):
    got = rows(spark, name)
    assert got == count, f"{what}: got {got} rows in {name}, want {count}"
    print("ok", what, name, flush=True)


def other_session():
    return SparkSession.builder.channelBuilder(_session.MastersChannelBuilder(_connect._current.server)).create()


def notebook(cell):
    """Returns another process that has run a cell."""
    child = subprocess.Popen([sys.executable, *sys.argv, "child"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    child.stdin.write(cell.encode() + b"\n")
    child.stdin.flush()
    assert child.stdout.readline() == b"done\n"
    return child


if sys.argv[3:] == ["child"]:
    for line in sys.stdin:
        exec(line)
        print("done", flush=True)
    sys.exit()

print("ok connected", flush=True)
old, live = other_session(), other_session()
for way in WAYS:
    cache_one_row(old, way, way)
    want("while its session lives", way, 1)
    cache_one_row(old, "both_" + way, way)
    WAYS[way](live, "both_" + way)

# The live session has cached these rows only before the old one did.
add_row("again")
read(live, "again").cache().unpersist()
read(old, "again").cache().collect()
add_row("again")

old.stop()
for way in WAYS:
    want("after stop", way, 2)
    want("while a second session has cached it", "both_" + way, 1)
want("after the second session's unpersist", "again", 2)
live.stop()
for way in WAYS:
    want("after both have stopped", "both_" + way, 2)

exits = notebook("cache_one_row(spark, 'exits')")
killed = notebook("cache_one_row(spark, 'killed'); _connect._current._watchdog.kill()")  # as with its whole cgroup
killed.send_signal(signal.SIGKILL)
os.waitid(os.P_PID, killed.pid, os.WEXITED)
want("before connect", "killed", 1)
assert hearth_spark.connect(conf=CONF, python="") is spark
want("after connect", "killed", 2)
want("while its process lives", "exits", 1)
exits.communicate()
want("after an exit", "exits", 2)

# The last session of a server ends, and the next one starts.
cache_one_row(spark, "last")
spark.stop()
spark = hearth_spark.connect(conf=CONF, python="")
want("in the next session", "last", 2)
print("ok all")
