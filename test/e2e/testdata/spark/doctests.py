"""Runs the doctests of the installed PySpark. It is a snippet for driver.py.

A Spark Connect client must set spark before it calls find_doctests. A job gets its session here.
"""

import doctest
import importlib
import tempfile

from pyspark.sql import is_remote

doctests = {}


def modules_of(subject):
    """Returns the modules in which Spark's own test suite looks for the doctests of a subject."""
    if subject == "rdd":
        return [importlib.import_module("pyspark").RDD.__module__]
    if subject == "dataframe":  # both kinds of DataFrame inherit their docstrings
        return ["pyspark.sql.dataframe"]
    if subject == "functions":
        return ["pyspark.sql.functions.builtin"]
    package = "pyspark.sql.connect." if is_remote() else "pyspark.sql."
    if subject == "streaming":
        return [package + "streaming.readwriter", package + "streaming.query"]
    return [package + subject]


def prepare(subject):
    """Returns the variables that the doctests expect, once the application has an executor."""
    if is_remote():
        spark.range(0, 1, 1, 1).collect()
        return {"spark": spark, "SparkSession": SparkSession}
    context = SparkContext.getOrCreate()
    context.parallelize([0], 1).count()
    if subject == "rdd":
        context.setCheckpointDir(tempfile.mkdtemp())
        return {"sc": context}
    return {"spark": SparkSession.builder.getOrCreate()}


def find_doctests(subject, shared_directory):
    """Returns the names of a subject's doctests, without those that skip all of their examples."""
    tempfile.tempdir = shared_directory
    variables = prepare(subject)
    doctests.clear()
    for module in modules_of(subject):
        for test in doctest.DocTestFinder().find(importlib.import_module(module), extraglobs=variables):
            if not all(example.options.get(doctest.SKIP) for example in test.examples):
                doctests[test.name.removeprefix(module + ".")] = test
    return list(doctests)


def run_doctest(name):
    """Returns the number of examples that have run, and what each failed example did instead."""
    failures = []

    class Runner(doctest.DocTestRunner):
        def report_failure(self, out, test, example, got):
            failures.append({"Source": example.source, "Got": got})

        def report_unexpected_exception(self, out, test, example, exc_info):
            failures.append({"Source": example.source, "Got": exc_info[0].__name__, "Message": str(exc_info[1])})

    # These return a partial result after 1,000 ms, so the outcome would depend on the machine's speed.
    for example in doctests[name].examples:
        example.source = example.source.replace("Approx(1000", "Approx(60000")
    flags = doctest.ELLIPSIS | doctest.NORMALIZE_WHITESPACE | doctest.IGNORE_EXCEPTION_DETAIL
    attempted = Runner(verbose=False, optionflags=flags).run(doctests[name]).attempted
    return {"Examples": attempted, "Failures": failures}
