"""Stands in for spark.sparkContext, which a Spark Connect session lacks."""

from typing import NoReturn

LOG_LEVELS = ("ALL", "DEBUG", "ERROR", "FATAL", "INFO", "OFF", "TRACE", "WARN")


class NoSparkContext:
    """Accepts the one call that session factories and fixtures make by habit, and explains the others."""

    def setLogLevel(self, logLevel: str) -> None:
        """Checks the level. Spark prints no log on this machine, and other notebooks share the server's log."""
        if logLevel.upper() not in LOG_LEVELS:
            raise ValueError(f"log level {logLevel!r} is not one of {', '.join(LOG_LEVELS)}")

    def __getattr__(self, name: str) -> NoReturn:
        raise AttributeError(
            f"sparkContext.{name} needs Spark's driver, but connect() uses Spark Connect, which has only DataFrames "
            "and SQL. Submit this script or notebook as a job: hearth spark submit --project . FILE"
        )

    def __repr__(self) -> str:
        return "<no SparkContext: Spark Connect has only setLogLevel(); submit a job for the rest>"
