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
