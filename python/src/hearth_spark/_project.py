"""Compares the versions of a notebook's project."""

import inspect
import os
import posixpath
import sys
import time
import warnings
import zipfile
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

# Python does not record when it imported a module. Notebooks import this package at about the same time.
IMPORT_TIME = time.time()

# This entry of the archive lists the paths that were not sent. Spark refuses to read a directory that lacks one.
LEFT_OUT = ".hearth/left-out"


class Project:
    """One version of a directory, as the hearth command has packed it into an archive."""

    def __init__(self, directory: Path, archive: Path) -> None:
        self.directory = directory
        with zipfile.ZipFile(archive) as packed:
            entries = {entry.filename: (entry.CRC, entry.file_size) for entry in packed.infolist()}
            self._left_out = set(packed.read(LEFT_OUT).decode().splitlines())
        del entries[LEFT_OUT]
        self._checksums = {name: value for name, value in entries.items() if not name.endswith("/")}
        self._directories = {posixpath.dirname(name.rstrip("/")) for name in entries}
        self._kinds = {_kind(name) for name in entries}
        self._known = entries.keys() | self._left_out
        # The server may have taken minutes to start since the archive was written.
        packed_at = archive.stat().st_mtime_ns
        self._modified = {name: min(self._modified_at(name), packed_at) for name in self._checksums}
        # The datasets that the session has written and downloaded, each with the times of its files.
        self._fetched: dict[str, dict[Path, int]] = {}
        # The archive does not list virtual environments and key files.
        self._reported = {name for name in self._additions() if self._modified_at(name) <= packed_at}

    def differences(self, newer: "Project") -> list[str]:
        """Returns the paths because of which a session with this version cannot stand for a newer one."""
        changed = {name for name, _ in self._checksums.items() ^ newer._checksums.items()}
        return sorted(self._apart_from_output(changed | (self._left_out ^ newer._left_out)))

    def continue_from(self, older: "Project") -> None:
        """Takes over a session from a version that has no differences."""
        self._fetched = older._fetched

    def new_edits(self) -> list[str]:
        """Returns the paths that were written, removed or added since the packing. It returns each only once."""
        edited = {name for name, before in self._modified.items() if self._modified_at(name) != before}
        edits = self._apart_from_output(edited | set(self._additions())) - self._reported
        self._reported |= edits
        return sorted(edits)

    def note_fetched(self, dataset: str) -> None:
        """Records that a directory has come from the server, so that its present files are no edits."""
        self._fetched[dataset + "/"] = self._times_in(dataset)

    def lacks_part_of(self, dataset: str) -> bool:
        """Reports whether this machine has files of a directory that the server lacks."""
        is_left_out = any(_overlap(dataset + "/", name) for name in self._left_out if not _is_hidden(name))
        return is_left_out and dataset + "/" not in self._fetched and bool(self._times_in(dataset))

    def _apart_from_output(self, names: set[str]) -> set[str]:
        """Replaces the names that belong to a fetched dataset with that dataset, if the user has changed it."""
        others = {name for name in names if not any(_overlap(name, dataset) for dataset in self._fetched)}
        return others | {dataset for dataset, times in self._fetched.items() if times != self._times_in(dataset)}

    def _times_in(self, dataset: str) -> dict[Path, int]:
        return {file: self._modified_at(str(file)) for file in (self.directory / dataset).rglob("*") if file.is_file()}

    def _additions(self) -> Iterator[str]:
        """Yields the new entries that a query over their siblings would read, such as feb.csv beside jan.csv."""
        for directory in self._directories:
            with suppress(OSError), os.scandir(self.directory / directory) as children:
                for child in children:
                    name = posixpath.join(directory, child.name) + ("/" if child.is_dir() else "")
                    if name not in self._known and _kind(name) in self._kinds and not _is_hidden(name):
                        yield name

    def _modified_at(self, name: str) -> int:
        try:
            return (self.directory / name).stat().st_mtime_ns
        except OSError:
            return 0


def _is_hidden(name: str) -> bool:
    """Reports whether Spark skips a file or directory."""
    return posixpath.basename(name.rstrip("/")).startswith((".", "_"))


def _overlap(a: str, b: str) -> bool:
    """Reports whether one name lies within the other. That of a directory ends with a slash."""
    return (a.endswith("/") and b.startswith(a)) or (b.endswith("/") and a.startswith(b))


def _kind(name: str) -> tuple[str, str]:
    """Returns the parent and the extension of a file, or the parent of a directory and a slash."""
    return posixpath.dirname(name.rstrip("/")), "/" if name.endswith("/") else posixpath.splitext(name)[1]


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


def _is_edited(module: object, project: Path) -> bool:
    file = inspect.getattr_static(module, "__file__", None)  # getattr would load a lazy module
    if not isinstance(file, str) or "site-packages" in file:  # the virtual environment is often in the project
        return False
    path = Path(file).resolve()
    return path.is_relative_to(project) and path.is_file() and path.stat().st_mtime > IMPORT_TIME
