"""Runs Spark's own examples. It is a snippet for driver.py."""

import contextlib
import io
import runpy


def run_example(command):
    """Runs a shipped example, which creates its own SparkContext, and returns what it prints."""
    sys.argv = command.split()
    path = os.path.join(os.environ["SPARK_HOME"], "examples/src/main/python", sys.argv[0])
    try:
        with contextlib.redirect_stdout(io.StringIO()) as out:
            runpy.run_path(path, run_name="__main__")
    finally:
        if SparkContext._active_spark_context:
            SparkContext._active_spark_context.stop()
    return out.getvalue()
