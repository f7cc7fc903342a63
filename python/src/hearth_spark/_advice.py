"""Explains the errors that come from a difference between the notebook's machine and the cluster."""

import os
import re
from importlib import util
from pathlib import Path, PurePosixPath

MISSING_MODULE = re.compile(r"ModuleNotFoundError: No module named '(\w+)")
MISSING_FILE = re.compile(r"Path does not exist: file:(.+?)\. SQLSTATE|FileNotFoundError: \[Errno 2\] [\w ]+: '(.+)'")
# What precedes a path in the errors of Hadoop, Python and FileClient.java.
FILE_ERROR = r"(?:file:/{0,2}|\[Errno \d+\] [\w -]+: '|cannot write to )"


def remedy(message: str, project: Path | None, chdir: str | None = None) -> str:
    """Returns advice for an error about a module or a file that only this machine has, or else an empty string."""
    if match := MISSING_MODULE.search(message):
        return _for_module(match[1], project)
    if chdir:  # no project would supply a file
        return f"relative paths start in {chdir} on the workers" if MISSING_FILE.search(message) else ""
    if advice := project and _for_absolute_path(message, project):
        return advice
    if match := MISSING_FILE.search(message):
        local = _find_locally(PurePosixPath(match[1] or match[2]))
        if local is None:
            return ""
        if project and local.is_relative_to(project):
            name = str(local.relative_to(project))
            # Spark's relative paths start in the notebook's directory, if that is part of the project.
            starts_at_top = match[2] or not Path.cwd().is_relative_to(project)
            if starts_at_top and match[2] != name:
                return f'on the cluster, this path must be relative to the top of the project: "{name}"'
        return _how_to_send(local, project)
    return ""


def _for_absolute_path(message: str, project: Path) -> str:
    """Finds a path into the project in an error about a file. A traceback may name the project's modules too."""
    match = re.search(FILE_ERROR + re.escape(str(project)) + r"/([^\s,;'\"]*[^\s,;'\".])", message)
    if not match:
        return ""
    name = re.sub(r"/(_temporary|_delta_log|\.spark-staging).*", "", match[1])
    start = Path.cwd() if Path.cwd().is_relative_to(project) and "Errno" not in match[0] else project
    relative = os.path.relpath(project / name, start)
    return f'the cluster has its copy of the project elsewhere, so use the relative path "{relative}"'


def _for_module(name: str, project: Path | None) -> str:
    try:
        spec = util.find_spec(name)
    except ValueError:  # it was not imported from a file
        return ""
    if spec is None:
        return ""
    location = next(iter(spec.submodule_search_locations or []), spec.origin or "")
    if "-packages/" in location:
        return f"the cluster lacks the library {name}: list it in the project= or requirements= of connect()"
    return _how_to_send(Path(location).resolve(), project)


def _find_locally(remote: PurePosixPath) -> Path | None:
    """Spark has put the server's directory in front of a relative path, so this tries each ending of the path."""
    for start in range(len(remote.parts)):
        ending = Path(*remote.parts[start:])
        for local in ending, ".." / ending:
            if os.access(local, os.F_OK):
                return local.resolve()
    return None


def _how_to_send(path: Path, project: Path | None) -> str:
    if project is None:
        directory = "." if path.is_relative_to(Path.cwd()) else path.parent
        return f'{path} is only on this machine: send it with hearth_spark.connect(project="{directory}")'
    if not path.is_relative_to(project):
        return f"{path} is only on this machine: move it into {project}, and call connect() again"
    return f'if {path} is new, call connect() again; if Git ignores it, add include=["{path}"]'
