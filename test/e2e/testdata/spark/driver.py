"""A PySpark driver that runs snippets for the end-to-end tests.

It connects to the Unix socket in its argument. Each line it reads is Python source as a JSON
string, and it responds with the value of the last expression. Snippets share this module's globals.
"""

import ast
import contextlib
import json
import os
import socket
import sys
import time
import traceback

from pyspark.sql import SparkSession

with contextlib.suppress(ImportError):  # pyspark-client has neither
    from pyspark import SparkConf, SparkContext

sc = None


def start(master, settings):
    """Creates the SparkContext sc and returns the application ID."""
    global sc
    sc = SparkContext(conf=SparkConf().setMaster(master).setAll(settings.items()))
    return sc.applicationId


def sql():
    return SparkSession(sc)


def executors():
    """Returns the IDs of the executors that have registered with the driver."""
    return sorted(int(e) for e in sc._jsc.sc().getExecutorIds().mkString(" ").split())


def shuffle(gate=None):
    """Sums 0..999 by remainder. With a gate directory, the reduce tasks wait for gate/open."""

    def wait(rows):
        if gate:
            open(os.path.join(gate, "reached"), "w").close()
            while not os.path.exists(os.path.join(gate, "open")):
                time.sleep(0.02)
        return rows

    pairs = sc.parallelize(range(1000), 2).map(lambda n: (n % 3, n))
    return sorted(pairs.reduceByKey(lambda a, b: a + b).mapPartitions(wait).collect())


def evaluate(source):
    tree = ast.parse(source)
    last = tree.body.pop() if isinstance(tree.body[-1], ast.Expr) else None
    exec(compile(tree, "snippet", "exec"), globals())
    if last:
        return eval(compile(ast.Expression(last.value), "snippet", "eval"), globals())


def serve(path):
    connection = socket.socket(socket.AF_UNIX)
    connection.connect(path)
    for line in connection.makefile():
        try:
            response = {"value": evaluate(json.loads(line))}
        except Exception:
            response = {"error": traceback.format_exc()}
        text = json.dumps(response, separators=(",", ":"), sort_keys=True, default=str)
        connection.sendall(text.encode() + b"\n")


serve(sys.argv[1])
