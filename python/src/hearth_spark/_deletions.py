"""Notices when a notebook may have tried to delete a dataset of which only the server has files."""

import os
import re
import sys
from pathlib import Path
from typing import Any, NamedTuple

# The arguments of rm in a shell command or a cell.
_RM = re.compile(r"(?:^|[\s!%;&|/])rm[ \t]+([^\n;&|]+)")


class Cell(NamedTuple):
    """One execution of a cell of IPython. Only Jupyter gives a cell an ID, which survives an edit."""

    number: int
    code: str
    id: str | None

    def repeats(self, other: "Cell") -> bool:
        same_id = self.id is not None and self.id == other.id
        return self.number != other.number and (same_id or self.code == other.code)


class Deletions:
    """Collects paths that a program takes to be gone. A scan would miss them, because they are not on this machine.

    These are the arguments of shutil.rmtree and rm, and the first output of a cell that runs again. Such a cell often
    starts with a test like os.path.exists, which is false here, so it would delete nothing that Python could observe.
    """

    def __init__(self) -> None:
        self._paths: set[Path] = set()
        self._creators: dict[Path, Cell] = {}
        self._cells_read = 0
        self._watching = False

    def watch(self, datasets: list[Path]) -> None:
        """Notes that Spark has created datasets. An audit hook slows Python a little and stays, so it starts here."""
        if not self._watching:
            self._watching = True
            self._cells_read = len(_history())
            sys.addaudithook(self._audit)
        if cell := _current_cell():
            self._creators |= dict.fromkeys(datasets, cell)

    def _audit(self, event: str, arguments: tuple[Any, ...]) -> None:
        if event == "shutil.rmtree":
            self._add(arguments[0])
        elif event == "os.system":
            self._add_command([arguments[0]])
        elif event == "subprocess.Popen":
            self._add_command(arguments[1])

    def _add(self, path: object) -> None:
        if isinstance(path, (str, bytes, os.PathLike)):
            self._paths.add(Path(os.path.realpath(os.fsdecode(path))))

    def _add_command(self, words: Any) -> None:
        command = words if isinstance(words, str) else " ".join(map(os.fsdecode, words))
        for arguments in _RM.findall(command):
            for argument in arguments.split():
                if not argument.startswith("-"):
                    self._add(argument.strip("'\"").removesuffix("/*"))

    def in_project(self, project: Path) -> list[str]:
        """Returns the names in a project that were deleted, until forget is called for them."""
        if not self._watching:
            return []
        history = _history()
        for code in history[self._cells_read :]:  # IPython runs !rm in a terminal of its own, which has no audit event
            self._add_command([code])
        self._cells_read = len(history)
        if cell := _current_cell():
            again = [path for path, creator in self._creators.items() if cell.repeats(creator)]
            self._paths.update(again)
            self._creators |= dict.fromkeys(again, cell)
        return [path.relative_to(project).as_posix() for path in self._paths.copy() if project in path.parents]

    def forget(self, project: Path, names: list[str]) -> None:
        self._paths -= {project / name for name in names}


def _shell() -> Any:
    ipython = sys.modules.get("IPython")
    return ipython and ipython.get_ipython()


def _history() -> list[str]:
    """Returns the code of the cells that have started to run."""
    shell = _shell()
    return shell.history_manager.input_hist_raw if shell else []


def _current_cell() -> Cell | None:
    history = _history()
    if not history:
        return None
    request = getattr(_shell(), "parent_header", None) or {}
    return Cell(len(history), history[-1], request.get("metadata", {}).get("cellId"))
