"""Keeps a job from taking an old or partial version of a project's file for the real one (ADR 0045).

One part runs in executors, and the other in the driver. sitecustomize.py starts one of them.
"""

# These hooks run inside every open, where os.path is several times faster than pathlib.
# ruff: noqa: PTH100, PTH101, PTH103, PTH105, PTH107, PTH110, PTH116, PTH118, PTH120, PTH123, PTH211
import builtins
import functools
import io
import json
import os
import stat
import sys
from contextlib import suppress
from typing import Any, Dict, Optional, Tuple

SUPPORT = os.path.dirname(os.path.abspath(__file__))
PROJECT = os.path.dirname(SUPPORT)

# Both of these are a JSON object, which says for each changed file whether it still exists.
JOBS_CHANGES = os.path.join(SUPPORT, "changed")  # ChangedFiles.java writes it before a task starts
NOTEBOOKS_CHANGES = "spark.hearth.changedFiles"  # a setting of the session, which Spark gives to each task

# An empty file with this mode stands in for an outdated one. Native code cannot read it either, but a log can grow.
STAND_IN_MODE = stat.S_IFREG | 0o200

# This file exists once any Python process has replaced a file of this copy with a stand-in.
HAS_STAND_INS = os.path.join(SUPPORT, "has-stand-ins")

# JobDirectory.java reads this directory. For each file that an append has created, it has one with the inode number.
APPENDED = os.path.join(SUPPORT, "appended")


class OutdatedFileError(Exception):
    """It is no OSError, because programs take those for "there is no such file yet"."""


def name_in_project(path: Any) -> Optional[str]:
    """Takes an argument of open, and returns None unless that is one of the user's files."""
    if isinstance(path, int):
        return None
    name = os.path.relpath(os.path.realpath(os.fsdecode(path)), os.path.realpath(PROJECT))
    return None if name.split("/")[0] in ("..", ".hearth") else name


def mode_of(path: Any) -> int:
    """Returns 0 if there is no such file."""
    try:
        return os.stat(path).st_mode
    except (OSError, ValueError):
        return 0


def refuse_outdated_files(directory: str) -> None:
    """Prepares an executor's Python, whose links to the project are in directory.

    An audit hook cannot be removed, and Python also calls it for events as frequent as id(), which more than doubles
    the time of copy.deepcopy. So a process gets the hook only once the project has a stand-in.
    """
    import pickle  # a driver does not need it

    has_hook = False
    task: Optional[int] = None
    applied: Tuple[Optional[str], Optional[str]] = (None, None)

    def begin_task() -> None:
        nonlocal task, applied
        contexts = getattr(sys.modules.get("pyspark.taskcontext"), "TaskContext", None)
        context = contexts and contexts.get()
        if not context or context.taskAttemptId() == task:
            return
        task = context.taskAttemptId()
        of_job = None
        with suppress(FileNotFoundError), open(JOBS_CHANGES, encoding="utf-8") as file:
            of_job = file.read()
        lists = (of_job, context.getLocalProperty(NOTEBOOKS_CHANGES))
        if lists != applied:
            for changes in filter(None, lists):
                withdraw(json.loads(changes), directory)
            applied = lists
        add_hook_if_needed()
        refuse_imported_edits(json.loads(lists[1] or "{}"))

    def hook(event: str, args: Tuple[Any, ...]) -> None:
        if event == "open" and mode_of(args[0]) == STAND_IN_MODE:
            open_stand_in(args[0], args[2], in_notebook=applied[1] is not None)

    def add_hook_if_needed() -> None:
        nonlocal has_hook
        if not has_hook and os.path.exists(HAS_STAND_INS):
            has_hook = True
            sys.addaudithook(hook)

    unpickle = pickle.loads

    # PySpark has no hook for a task's start, but then unpickles its function.
    @functools.wraps(unpickle)
    def loads(*args: Any, **options: Any) -> Any:
        begin_task()
        return unpickle(*args, **options)

    loads.__module__ = "pickle"  # so that it can still be pickled by its name
    pickle.loads = loads
    add_hook_if_needed()  # for a program that a UDF starts


def refuse_imported_edits(changes: Dict[str, bool]) -> None:
    """Fails if this process has imported a module that the notebook has since edited, because no open would fail."""
    bases = tuple(name.split("/")[-1] for name in changes if name.endswith(".py"))
    for module in list(sys.modules.values()) if bases else ():
        with suppress(AttributeError):
            path = object.__getattribute__(module, "__file__")  # getattr would load a lazy module
            name = name_in_project(path) if isinstance(path, str) and path.endswith(bases) else None
            if name in changes:
                raise outdated_in_notebook(name)


def outdated_in_notebook(name: str) -> OutdatedFileError:
    """Returns the error for a file that the user has changed after connect()."""
    return OutdatedFileError(f"'{name}' has changed on your machine since this session began; call connect() again")


def withdraw(changes: Dict[str, bool], directory: str) -> None:
    """Replaces the outdated copies. Several Python processes may do that concurrently."""
    extracted_ns = os.stat(__file__).st_mtime_ns  # the archive ends with this file
    for name, exists in changes.items():
        path = os.path.join(PROJECT, name)
        with suppress(FileNotFoundError, NotADirectoryError):
            status = os.stat(path)
            is_from_udf = status.st_mtime_ns > extracted_ns and status.st_mode != STAND_IN_MODE
            if is_from_udf or stat.S_ISDIR(status.st_mode) or (exists and status.st_mode == STAND_IN_MODE):
                continue
            if not exists:
                os.remove(path)
        if not exists:
            continue
        top = name.split("/")[0]
        if not os.path.exists(os.path.join(PROJECT, top)):  # sitecustomize.py has linked the others
            with suppress(FileExistsError):
                os.symlink(os.path.join(PROJECT, top), os.path.join(directory, top))
        os.makedirs(os.path.dirname(path), exist_ok=True)
        open(HAS_STAND_INS, "w").close()
        stand_in = os.path.join(SUPPORT, f"stand-in-{os.getpid()}")
        os.close(os.open(stand_in, os.O_WRONLY | os.O_CREAT, stat.S_IMODE(STAND_IN_MODE)))
        os.replace(stand_in, path)


def open_stand_in(path: Any, flags: int, in_notebook: bool) -> None:
    """Fails unless the UDF only writes."""
    name = name_in_project(path)
    if name is None:
        return
    if flags & os.O_TRUNC:  # the UDF writes its own version
        os.chmod(path, 0o600)
    elif flags & os.O_ACCMODE == os.O_WRONLY:
        pass
    elif in_notebook:
        raise outdated_in_notebook(name)
    else:
        raise OutdatedFileError(
            f"the driver has changed '{name}', but executors have only the files that were sent; load it in the driver "
            "and let the UDF use that variable, or keep the file on shared storage"
        )


class MarkingOpen:
    """Takes the place of open in a driver. A file that was not sent still lacks its start after an append.

    An audit hook would double the time of copy.deepcopy. A function would become a method in a class that keeps open as
    an attribute, as pathlib does in Python 3.10.
    """

    def __init__(self) -> None:
        self.original: Any = open
        functools.update_wrapper(self, open)
        self.__module__ = "builtins"

    def __reduce__(self) -> str:
        return "open"  # it is pickled by its name, so a UDF gets its executor's own

    def __call__(self, file: Any, mode: Any = "r", *args: Any, **options: Any) -> Any:
        """Opens a file, and updates its mark."""
        letters = mode if isinstance(mode, str) and isinstance(file, (str, bytes, os.PathLike)) else ""
        starts_empty = "a" in letters and not mode_of(file)
        opened = self.original(file, mode, *args, **options)
        name = name_in_project(file) if starts_empty or "w" in letters or "x" in letters else None
        if name is None:
            return opened
        mark = os.path.join(APPENDED, name)
        with suppress(OSError):  # there is no mark to remove, or the directory is read-only
            if starts_empty:
                os.makedirs(os.path.dirname(mark), exist_ok=True)
                with self.original(mark, "w", encoding="ascii") as record:
                    record.write(str(os.fstat(opened.fileno()).st_ino))
            else:
                os.remove(mark)
        return opened


def record_appends() -> None:
    """Prepares a driver's Python."""
    builtins.open = io.open = MarkingOpen()
