"""Makes SparkSession.builder.getOrCreate() return the session of connect(), because libraries call it.

PySpark's own way is the variable SPARK_REMOTE. With that, a builder that names a master fails, and a new session or a
child process would silently lack the project.
"""

import functools
import warnings
from collections.abc import Callable
from typing import Any

from pyspark.errors import PySparkException
from pyspark.sql import SparkSession

# The user has chosen these by calling connect().
SUPERSEDED = ("spark.master", "spark.app.name")

_original = SparkSession.Builder.getOrCreate


def redirect_get_or_create(session: Callable[[], SparkSession]) -> None:
    """Makes each builder that has no URL of its own call session, and apply its options to the result."""

    @functools.wraps(_original)
    def get_or_create(builder: Any) -> SparkSession:
        if "spark.remote" in builder._options:
            return _original(builder)
        spark = session()
        options = {name: value for name, value in builder._options.items() if name not in SUPERSEDED}
        if fixed := [name for name, value in options.items() if not _set(spark, name, value)]:
            warnings.warn(
                f"a running Spark Connect server cannot change {', '.join(fixed)}. "
                "If you need these properties, pass them in the conf of hearth_spark.connect().",
                stacklevel=2,
            )
        return spark

    SparkSession.Builder.getOrCreate = get_or_create


def _set(spark: SparkSession, name: str, value: str) -> bool:
    """Reports whether the property has the value afterwards."""
    try:
        spark.conf.set(name, value)
    except PySparkException as error:
        if "Cannot modify the value" not in str(error):
            raise
        return bool(spark.conf.get(name, None) == value)
    return True
