"""Runs the hearth command."""

import functools
import json
import os
import subprocess
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from importlib import metadata
from pathlib import Path
from typing import IO, Any

from ._errors import HearthError, JobNotFoundError
from ._log import log

StrPath = str | os.PathLike[str]

PREFIX = "hearth: "
WARNING_PREFIX = PREFIX + "warning: "
ERROR_PREFIX = '{"error":'
STOP_SECONDS = 5

_connect_warnings: set[str] = set()


@functools.cache
def binary() -> Path:
    """Returns the wheel's own binary. PATH lacks it in a Jupyter kernel, or may have another version."""
    for file in metadata.files("hearth-spark") or []:
        path = Path(file.locate())
        if path.name == "hearth" and path.is_file():
            return path.resolve()
    raise HearthError("the hearth command is missing: install the hearth_spark wheel again, in a virtual environment")


def flags(**options: object) -> list[str]:
    """Turns keyword arguments into flags. It repeats the flag for each entry of a mapping, and skips any None."""
    result = []
    for name, value in options.items():
        flag = "--" + name.replace("_", "-")
        if isinstance(value, Mapping):
            result += [f"{flag}={key}={text(entry)}" for key, entry in value.items() if entry is not None]
        elif value is not None:
            result.append(f"{flag}={text(value)}")
    return result


def text(value: object) -> str:
    """Formats a value as Spark and the command expect it."""
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, os.PathLike):
        return os.fsdecode(value)
    if isinstance(value, list | tuple):
        return ",".join(map(text, value))
    return str(value)


def path_flags(**options: Sequence[StrPath] | StrPath) -> list[str]:
    """Turns keyword arguments with one path or several into repeated flags."""
    result = []
    for name, paths in options.items():
        flag = "--" + name.replace("_", "-")
        result += [f"{flag}={text(path)}" for path in ([paths] if isinstance(paths, str | os.PathLike) else paths)]
    return result


def secret_flags(secrets: Mapping[str, str] | None) -> list[str]:
    """Turns secrets into flags. An empty mapping becomes the empty flag, which clears the default list."""
    return flags(secret="" if secrets == {} else secrets)


@contextmanager
def stopped_with_python(pid: int) -> Iterator[None]:
    """Sends SIGTERM to a process if Python dies during the block, as a Jupyter kernel does when it is killed.

    A shell waits for the end of a pipe that Python holds open. Unlike PR_SET_PDEATHSIG, this also works on macOS.
    """
    with subprocess.Popen(
        ["/bin/sh", "-c", f"read line; kill {pid}"], stdin=subprocess.PIPE, stderr=subprocess.DEVNULL
    ) as watchdog:
        try:
            yield
        finally:
            watchdog.kill()


@contextmanager
def started(
    command: str, args: list[str], stdout: int | IO[bytes], stderr: int, env: Mapping[str, str] | None = None
) -> Iterator[subprocess.Popen[str]]:
    """Starts the command, and stops it when the block ends, as it does after Ctrl-C.

    The arguments go through a pipe, because every user of the machine can read a command line.
    """
    with subprocess.Popen(
        [binary(), f"--stdin-args={len(args)}", *command.split()],
        env=env,
        stdin=subprocess.PIPE,
        stdout=stdout,
        stderr=stderr,
        encoding="utf-8",
        errors="replace",
    ) as process:
        try:
            with stopped_with_python(process.pid):
                assert process.stdin
                with suppress(BrokenPipeError), open(process.stdin.fileno(), "wb", closefd=False) as stdin:
                    stdin.write(b"".join(os.fsencode(arg) + b"\0" for arg in args))
                process.stdin.close()
                yield process
        finally:
            process.terminate()
            try:
                process.wait(STOP_SECONDS)
            except subprocess.TimeoutExpired:
                process.kill()


def call(command: str, *args: str, env: Mapping[str, str] | None = None) -> Any:
    """Returns the JSON output of a command, and logs its messages.

    A command with output has succeeded, because the exit code of `hearth wait` is that of the job.
    """
    argv = ["--output=json", *args]
    with tempfile.TemporaryFile() as stdout, started(command, argv, stdout, subprocess.PIPE, env) as process:
        assert process.stderr
        last_line = ""
        for line in process.stderr:
            last_line = line.rstrip("\n")
            if line.startswith(WARNING_PREFIX):
                _warn(command, last_line.removeprefix(WARNING_PREFIX))
            elif not line.startswith(ERROR_PREFIX):
                log.info("%s", last_line.removeprefix(PREFIX))
        exit_code = process.wait()
        stdout.seek(0)
        output = stdout.read()
    if not output:
        raise error(exit_code, last_line)
    return json.loads(output)


def _warn(command: str, message: str) -> None:
    """Logs a warning. A notebook calls connect() after every edit, so it gets each of those warnings only once."""
    if command == "spark connect start":
        if message in _connect_warnings:
            return
        _connect_warnings.add(message)
    log.warning("%s", message)


def error(exit_code: int, last_line: str) -> Exception:
    """Returns the exception for a command that has failed, given the last line of its stderr."""
    if last_line.startswith(ERROR_PREFIX):
        details = json.loads(last_line)["error"]
        code, message = details["code"], details["message"]
    else:  # `hearth logs` has no JSON output
        code = {3: "unavailable", 4: "rejected", 125: "unknown_job"}.get(exit_code, "failed")
        message = last_line.removeprefix(PREFIX).strip() or f"hearth has exited with code {exit_code}"
    if code == "timeout":
        return TimeoutError(message)
    if code == "unknown_job":
        return JobNotFoundError(message, code)
    return HearthError(message, code)
