#!/usr/bin/env python3
"""Runs examples/spark/wordcount.py on a local cluster, kills the leader and checks the result.

usage: spark-demo.py HEARTH SPARK_HOME
"""

import collections
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

JOB = Path(__file__).resolve().parent.parent / "examples/spark/wordcount.py"
START = time.monotonic()


class Failure(Exception):
    pass


def say(text):
    print(f"{time.monotonic() - START:6.1f} s  {text}", flush=True)


def hearth(*args):
    """Runs the CLI and returns its output."""
    result = subprocess.run([sys.argv[1], *args], capture_output=True, text=True)
    if result.returncode != 0:
        raise Failure(f"hearth {args[0]}: {result.stderr.strip()}")
    return result.stdout


def kill_leader(masters):
    leader = json.loads(hearth("status", "-o", "json"))["staleness"]["leader"]
    pid = next(m["pid"] for m in masters if m["id"] == leader)
    os.kill(pid, signal.SIGKILL)
    say(f"kill -9 of the leader {leader} (process {pid})")


def follow(lines, log, masters):
    """Reports progress from the driver's log and kills the leader. Returns the application ID."""
    app, killed = None, False
    for line in lines:
        log.write(line)
        if m := re.search(r"Connected to Spark cluster with app ID (\S+)", line):
            app = m[1]
            say(f"registered as {app}")
        elif m := re.search(r"Registered executor .* with ID (\d+)", line):
            say(f"executor {m[1]} is ready")
        elif m := re.search(r"Master has changed.*", line):
            say(f"Spark: {m[0]}")
        elif m := re.search(r"Lost (task|executor) .*", line):
            raise Failure(f"Spark: {m[0]}")
        elif m := re.search(r"Finished task .* in stage (\d+).*\((\d+)/(\d+)\)", line):
            stage, done, total = map(int, m.groups())
            if done == total or stage == 0 and 4 * done // total > 4 * (done - 1) // total:
                say(f"{'reduce' if stage else 'map'} stage: {done} of {total} tasks")
                if not killed:
                    kill_leader(masters)
                    killed = True
    if not killed:
        raise Failure("the job ended before the leader was killed")
    return app


def run(home, work):
    say("starting 3 masters and 2 workers")
    cluster = json.loads(hearth("demo", "start", work / "cluster", "--worker-count", "2", "--spark-home", home))
    os.environ.update(cluster["env"])
    url = "spark://" + ",".join(m["spark"] for m in cluster["masters"])
    files = sorted(f for package in ("sql", "ml") for f in (home / package).glob("[a-z]*.py"))
    say(f"spark-submit --master {url} {JOB.name} over {len(files)} of Spark's source files")
    driver = subprocess.Popen(
        [home / "bin/spark-submit", "--master", url, "--total-executor-cores", "2", JOB, work / "counts.json", *files],
        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, cwd=work,
        env=dict(os.environ, SPARK_HOME=str(home), SPARK_LOCAL_IP="127.0.0.1"))
    try:
        with open(work / "driver.log", "w") as log:
            app = follow(driver.stdout, log, cluster["masters"])
        if driver.wait() != 0:
            raise Failure(f"spark-submit exited with code {driver.returncode}")
    finally:
        driver.terminate()
    say(f"{app} has succeeded; no task was lost")

    want = collections.Counter(word for f in files for word in re.findall("[A-Za-z]+", f.read_text("utf-8")))
    if json.loads((work / "counts.json").read_text()) != want:
        raise Failure("counts.json differs from a local count")
    say(f"result matches a local count: {sum(want.values())} words, {len(want)} distinct")


def main():
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    # The user's settings may describe another cluster.
    for name in [name for name in os.environ if name.startswith(("HEARTH_", "SPARK_"))]:
        del os.environ[name]
    work = Path(tempfile.mkdtemp(prefix="hearth-spark-demo-")).resolve()
    try:
        run(Path(sys.argv[2]).resolve(), work)
    except (Failure, KeyboardInterrupt) as e:
        sys.exit(f"spark-demo: {str(e) or 'interrupted'}\nlogs and data are in {work}")
    finally:
        subprocess.run([sys.argv[1], "demo", "stop", work / "cluster"])
    shutil.rmtree(work)
    print(f"spark-demo: OK in {time.monotonic() - START:.1f} s")


main()
