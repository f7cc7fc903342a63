from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ._job import Job


class HearthError(Exception):
    """A request has failed. This is the base class of the package's errors.

    Attributes:
        code: An error code of the HTTP API, such as `invalid` or `unavailable`.
    """

    def __init__(self, message: str, code: str = "failed") -> None:
        super().__init__(message)
        self.code = code


class JobNotFoundError(HearthError):
    """The cluster has no such job, or the job has expired from the history."""


class JobFailedError(HearthError):
    """A job has failed or was killed. The message has its ID and the reason.

    Attributes:
        job: The job, for example to read its logs.
        exit_code: The job's exit code, or -1 if it is unknown.
    """

    def __init__(self, message: str, job: Job, exit_code: int) -> None:
        super().__init__(message)
        self.job = job
        self.exit_code = exit_code

    def __reduce__(self) -> tuple[object, ...]:  # a process pool pickles the error
        return type(self), (str(self), self.job, self.exit_code)
