class HearthError(Exception):
    """A request has failed. This is the base class of the package's errors."""


class JobNotFoundError(HearthError):
    """The cluster has no such job, or the job has expired from the history."""


class JobFailedError(HearthError):
    """A job has failed or was killed. The message has its ID and the reason."""


class ServerInUseError(HearthError):
    """Your Spark Connect server has other settings than you ask for, and another notebook has a session on it."""
