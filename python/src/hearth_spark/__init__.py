"""Run Spark notebooks and jobs on a Hearth cluster.

The package runs the `hearth` command of its wheel. Progress and warnings go to the logger `hearth_spark`, which prints
to stderr until your program configures logging. A program uses the cluster that `hearth cluster current` prints at its
first call, and stays there if you switch clusters meanwhile.

Example:
    ```python
    import hearth_spark

    spark = hearth_spark.connect(project=".")
    hearth_spark.submit("jobs/etl.py", args=["2026-12-31"], project=".").wait()
    ```
"""

from ._connect import connect, download
from ._errors import HearthError, JobNotFoundError
from ._job import Job, JobFailedError, get_job, submit

__all__ = [
    "HearthError",
    "Job",
    "JobFailedError",
    "JobNotFoundError",
    "connect",
    "download",
    "get_job",
    "submit",
]
