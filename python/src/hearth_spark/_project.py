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
        # The archive does not list virtual environments and key files.
        self._reported = {name for name in self._additions() if self._modified_at(name) <= packed_at}

    def differences(self, newer: "Project") -> list[str]:
        """Returns the paths because of which a session with this version cannot stand for a newer one."""
        changed = {name for name, _ in self._checksums.items() ^ newer._checksums.items()}
        return sorted(changed | (self._left_out ^ newer._left_out))

    def new_edits(self) -> list[str]:
        """Returns the paths that were written, removed or added since the packing. It returns each only once."""
        edited = {name for name, before in self._modified.items() if self._modified_at(name) != before}
        edits = (edited | set(self._additions())) - self._reported
        self._reported |= edits
        return sorted(edits)

    def _additions(self) -> Iterator[str]:
        """Yields the new entries that a query over their siblings would read, such as feb.csv beside jan.csv."""
        for directory in self._directories:
            with suppress(OSError), os.scandir(self.directory / directory) as children:
                for child in children:
                    name = posixpath.join(directory, child.name) + ("/" if child.is_dir() else "")
                    is_hidden = child.name.startswith((".", "_"))  # Spark skips these
                    if name not in self._known and _kind(name) in self._kinds and not is_hidden:
                        yield name

    def _modified_at(self, name: str) -> int:
        try:
            return (self.directory / name).stat().st_mtime_ns
        except OSError:
            return 0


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
