"""Asks the hearth command what has changed in a project. ServeScans in cmd/internal/project is the other side."""

import json
import subprocess
import weakref
from contextlib import suppress

from . import _cli
from ._errors import HearthError

# The new description of each path that was written or added, and None for one that was removed.
Changes = dict[str, str | None]


class Scanner:
    """Runs `hearth project scan` from the first request until this object is collected. It is not thread-safe."""

    def __init__(self, version: bytes) -> None:
        self._version = version
        self._accepted: Changes = {}  # a new process must learn of all of these
        self._unsent: Changes = {}
        self._process: subprocess.Popen[bytes] | None = None

    def changes(self) -> Changes:
        """Returns the differences from the version, except those that were accepted."""
        request = b""
        # In a forked child, poll reports that the process has exited, so the child starts its own.
        if self._process is None or self._process.poll() is not None:
            self._process = self._start()
            request, self._unsent = self._version, self._accepted
        try:
            response = _exchange(self._process, request + json.dumps(self._unsent).encode())
        except BaseException:  # after Ctrl-C, the next request would get the response to this one
            _stop(self._process)
            raise
        self._unsent = {}
        return response

    def accept(self, changes: Changes) -> None:
        """Leaves these changes out of later results."""
        self._unsent = self._unsent | changes
        self._accepted |= changes

    def _start(self) -> "subprocess.Popen[bytes]":
        try:
            process = subprocess.Popen(
                [_cli.binary(), "project", "scan"],
                stdin=subprocess.PIPE,  # if Python dies, the process reads the end of this pipe and exits
                stdout=subprocess.PIPE,
                cwd="/",
                start_new_session=True,  # Jupyter signals the kernel's whole process group
            )
        except FileNotFoundError as error:
            raise HearthError(
                f"cannot check the project for edits, because {error.filename} is gone: install hearth-spark again"
            ) from None
        weakref.finalize(self, _stop, process)
        return process


def _exchange(process: "subprocess.Popen[bytes]", request: bytes) -> Changes:
    assert process.stdin
    assert process.stdout
    with suppress(BrokenPipeError):
        process.stdin.write(request)
        process.stdin.flush()
    line = process.stdout.readline()
    if not line.endswith(b"\n"):
        raise HearthError(f"cannot check the project for edits: hearth has exited with code {process.wait()}")
    response: Changes = json.loads(line)
    return response


def _stop(process: "subprocess.Popen[bytes]") -> None:
    with suppress(BrokenPipeError), process:
        process.kill()
