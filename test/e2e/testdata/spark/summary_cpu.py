"""Runs a program, and prints an upper bound of the CPU time that the summary of its stages has cost.

usage: summary_cpu.py PROGRAM ARGUMENT...

The bound is the CPU time of three threads: the one that calls all listeners of Spark's shared queue, the listener's
timer, and the one that samples the program's line.
"""

from __future__ import annotations

import pathlib
import runpy
import sys
import threading

# The sampler is the only other thread, until PySpark imports NumPy.
(sampler,) = {task.name for task in pathlib.Path("/proc/self/task").iterdir()} - {str(threading.get_native_id())}

from pyspark.sql import SparkSession  # noqa: E402

stop = SparkSession.stop


def report_and_stop(spark: SparkSession) -> None:
    jvm = spark._jvm
    assert jvm is not None
    bean = jvm.java.lang.management.ManagementFactory.getThreadMXBean()
    nanos = {"sampler": int(pathlib.Path(f"/proc/self/task/{sampler}/schedstat").read_text().split()[0])}
    for thread in jvm.java.lang.Thread.getAllStackTraces().keySet().toArray():
        if thread.getName() in ("spark-listener-group-shared", "hearth-stages"):
            nanos[thread.getName()] = bean.getThreadCpuTime(thread.getId())
    assert len(nanos) == 3, nanos
    print(f"summary took {sum(nanos.values()) // 1_000_000} ms of CPU time: {nanos}", flush=True)
    stop(spark)


SparkSession.stop = report_and_stop  # type: ignore[method-assign, assignment]
del sys.argv[0]
runpy.run_path(sys.argv[0], run_name="__main__")
