"""Runs Spark's own examples and doctests. It is a snippet for driver.py."""

import contextlib
import doctest
import io
import runpy

from pyspark import RDD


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


def find_doctests(checkpoint_dir):
    """Returns the names of the doctests in the module of RDD."""
    global doctests
    sc.setCheckpointDir(checkpoint_dir)
    module = sys.modules[RDD.__module__]
    found = doctest.DocTestFinder().find(module, extraglobs={"sc": sc})
    doctests = {test.name.removeprefix(module.__name__ + "."): test for test in found if test.examples}
    return sorted(doctests)


def run_doctest(name):
    """Returns the statements of a doctest that fail."""
    failed = []

    class Runner(doctest.DocTestRunner):
        def report_failure(self, out, test, example, got):
            failed.append(example.source)

        report_unexpected_exception = report_failure

    # These return a partial result after 1,000 ms, so the outcome would depend on the machine's speed.
    for example in doctests[name].examples:
        example.source = example.source.replace("Approx(1000", "Approx(60000")
    Runner(optionflags=doctest.ELLIPSIS).run(doctests[name])
    return failed
