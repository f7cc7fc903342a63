"""Like Probe.scala, for Python."""
import json
import os
import sys

from pyspark import SparkConf, SparkContext


def inspect(role):
    facts = {f"variable {name}": value for name, value in os.environ.items()}
    facts["directory"] = ",".join(sorted(name for name in os.listdir() if not name.startswith(".")))
    return {f"{role} {name}": value for name, value in facts.items()}


sc = SparkContext()
report = inspect("driver") | sc.parallelize([1], 1).map(lambda _: inspect("executor")).first()
report |= {f"driver property {key}": value for key, value in SparkConf().getAll()}
report |= {f"argument {i}": arg for i, arg in enumerate(sys.argv[1:]) if i >= 2}
report["deploy mode"] = sc._jsc.sc().deployMode()
with open(sys.argv[1] + ".partial", "w") as out:
    json.dump(report, out)
os.rename(out.name, sys.argv[1])
if sys.argv[2] != "0":
    raise ValueError("the probe fails on request")
