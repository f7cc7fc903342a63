"""Compares a notebook's project with the version that its session has."""

import inspect
import json
import posixpath
import re
import sys
import time
import warnings
from collections.abc import Iterable
from pathlib import Path

from ._scanner import Changes, Scanner

# Python does not record when it imported a module. Notebooks import this package at about the same time.
IMPORT_TIME = time.time()


class Project:
    """One version of a directory, as the hearth command has packed it into an archive and described it beside that.

    The description of a file is "SIZE MTIME CRC32". It lacks the checksum if the command has not read the file.
    """

    def __init__(self, directory: Path, archive: Path) -> None:
        version = Path(f"{archive}.json").read_bytes()
        self.directory = directory
        self._files: dict[str, str] = json.loads(version)["files"]
        self._sent = {name: content for name, description in self._files.items() if (content := _content(description))}
        self._kinds = {_kind(name) for name in self._sent}
        self._scanner = Scanner(version)

    def __len__(self) -> int:
        return len(self._files)

    def differences(self, newer: "Project") -> list[str]:
        """Returns the paths because of which a session with this version cannot stand for a newer one."""
        return sorted({name for name, _ in self._sent.items() ^ newer._sent.items()})

    def describe(self) -> dict[str, str]:
        """Describes every path of the version, whether it was sent or not."""
        return self._files

    def changes(self) -> Changes:
        """Returns the paths that were written, added or removed since the last call of accept."""
        return self._scanner.changes()

    def edits(self, changes: Changes) -> dict[str, bool]:
        """Returns the changes that the session's UDFs would miss, and whether each of those files still exists."""
        return {name: now is not None for name, now in changes.items() if self._is_edit(name, now)}

    def imported(self, names: Iterable[str]) -> list[str]:
        """Returns those of the files that were sent, and that this Python has imported."""
        sent = [name for name in names if name.endswith(".py") and name in self._sent]
        paths = {(self.directory / name).resolve(): name for name in sent}
        if not paths:
            return []
        bases = tuple({path.name for path in paths} | {posixpath.basename(name) for name in sent})
        # UDFs of the running script are pickled with their code, so they do not import it.
        modules = [module for module in sys.modules.copy().values() if module is not sys.modules["__main__"]]
        files = {Path(file).resolve() for file in map(_file_of, modules) if file.endswith(bases)}
        return [name for path, name in paths.items() if path in files]

    def accept(self, changes: Changes) -> None:
        """Notes that the server knows of changes."""
        self._scanner.accept(changes)
        for name, description in changes.items():
            if description is None:
                self._files.pop(name, None)  # Ctrl-C may have interrupted the call that would have added it
            else:
                self._files[name] = description

    def _is_edit(self, name: str, description: str | None) -> bool:
        """A new file counts if it resembles its siblings, as feb.csv does beside jan.csv, and plot.png does not."""
        if name in self._sent:
            return description is None or _content(description) != self._sent[name]
        is_new_file = name not in self._files and bool(description)
        return is_new_file and _kind(name) in self._kinds


def _content(description: str) -> tuple[str, str] | None:
    """Returns the size and the checksum in a description, if it has both."""
    fields = description.split()
    return (fields[0], fields[2]) if len(fields) == 3 else None


def _kind(name: str) -> tuple[str, str]:
    """Returns the directory of a file, without any partitions, and its extension."""
    return re.sub(r"/[^/]*=[^/]*", "", posixpath.dirname(name)), posixpath.splitext(name)[1]


def some(names: list[str]) -> str:
    """Lists the first few names."""
    return ", ".join(names[:3]) + (f" and {len(names) - 3} more" if len(names) > 3 else "")


def warn_about_imported_edits(project: Path) -> None:
    """Warns if this process may build queries with older code of the project than the UDFs on the cluster have."""
    if "IPython.extensions.autoreload" in sys.modules:
        return
    edited = sorted(name for name, module in sys.modules.copy().items() if _is_edited(module, project))
    if edited:
        warnings.warn(
            f"you have edited {', '.join(edited)}. UDFs run the new code, but this Python keeps the code that it "
            "has imported, so results may mix both versions. Restart the kernel, or use IPython's autoreload.",
            stacklevel=3,
        )


def _file_of(module: object) -> str:
    file = inspect.getattr_static(module, "__file__", None)  # getattr would load a lazy module
    return file if isinstance(file, str) else ""


def _is_edited(module: object, project: Path) -> bool:
    file = _file_of(module)
    if not file or "site-packages" in file:  # the virtual environment is often in the project
        return False
    path = Path(file).resolve()
    return path.is_relative_to(project) and path.is_file() and path.stat().st_mtime > IMPORT_TIME
