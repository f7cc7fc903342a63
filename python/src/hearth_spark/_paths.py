"""Makes Spark's paths into a project mean what they mean on a laptop, although the server has only a copy.

Code from a laptop writes a dataset with Spark and reads it with pandas, and libraries such as Kedro make each path
absolute. So this module translates absolute paths into the server's copy, and fetches what a query has written there.
"""

import os
import shutil
import tempfile
from collections.abc import Callable
from enum import Enum, auto
from pathlib import Path
from typing import Any

from ._errors import HearthError
from ._log import log

# Larger output stays on the server, because a write should not silently fill the laptop's disk.
MAX_FETCH = "1g"


class Effect(Enum):
    """What a write does to the files that a dataset already has."""

    ADD = auto()
    REPLACE = auto()
    REPLACE_PARTITIONS = auto()  # those that get new rows


class Paths:
    """The paths of one session.

    Args:
        project: The project's directory, if there is one.
        job: The ID of the server.
        call: Runs a hearth command on the server's cluster.
        sees_project: Whether the server sees the directory itself, as on `hearth dev` or with NFS.
    """

    def __init__(self, project: Path | None, job: str, call: Callable[..., Any], sees_project: bool) -> None:
        self._project = project
        self._job = job
        self._call = call
        self._sees_project = sees_project
        self._current = Path.cwd()  # like a local JVM, the server ignores a later chdir
        # The server starts relative paths in the current directory, if that is part of the project.
        self._start = Path()
        if project and self._current.is_relative_to(project):
            self._start = self._current.relative_to(project)

    def for_server(self, path: str) -> str:
        """Returns an absolute path into the project as a relative one, and any other path unchanged."""
        local = Path(os.path.normpath("/" + path.removeprefix("file:").lstrip("/")))
        is_absolute = path.startswith(("/", "file:/"))
        if not is_absolute or not self._project or not local.is_relative_to(self._project):
            return path
        return path if self._sees_project else os.path.relpath(local, self._project / self._start)

    def dataset(self, path: str) -> str | None:
        """Returns the name of a result of for_server in the server's directory, or None if it lies elsewhere."""
        name = os.path.normpath(self._start / path)
        is_url = ":" in path.partition("/")[0]
        return None if is_url or name.partition("/")[0] in ("", ".", "..") else name

    def fetch(self, dataset: str, path: str, effect: Effect) -> bool:
        """Copies what a query has written to the path that the program has named, or says why it does not."""
        try:
            if self._project is None:
                raise HearthError("connect() has no project")
            with tempfile.TemporaryDirectory(prefix="hearth-") as temporary:
                self._call("job download", "--out", temporary, "--max-size", MAX_FETCH, "--", self._job, dataset)
                _apply(Path(temporary, dataset), self._current / path.removeprefix("file:"), effect)
        except (HearthError, OSError) as error:
            log.warning(
                "%s is only on your server, until that stops (%s); to get a copy, run `hearth job download %s %s`",
                *(dataset, error, self._job, dataset),
            )
            return False
        return True


def _apply(fetched: Path, local: Path, effect: Effect) -> None:
    """Changes a local dataset as a local Spark would have."""
    files = [file.relative_to(fetched) for file in fetched.rglob("*") if file.is_file()]
    replaced = set()
    if effect is Effect.REPLACE:
        replaced = {local}
    elif effect is Effect.REPLACE_PARTITIONS:
        written = (file for file in files if file.name.startswith("part-") and not (local / file).exists())
        replaced = {local / file.parent for file in written}
    for directory in replaced:
        if directory.exists():
            shutil.rmtree(directory)
    for file in files:
        if not (local / file).exists():  # the download includes the earlier files, which the user may have edited
            (local / file).parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(fetched / file, local / file)
