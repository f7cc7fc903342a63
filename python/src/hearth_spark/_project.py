"""Compares a notebook's project with the version that its session has."""

import inspect
import os
import posixpath
import re
import sys
import time
import warnings
import zipfile
import zlib
from collections import deque
from contextlib import suppress
from pathlib import Path

# Python does not record when it imported a module. Notebooks import this package at about the same time.
IMPORT_TIME = time.time()

# This entry of the archive lists the paths that were not sent. Spark refuses to read a directory that lacks one.
LEFT_OUT = ".hearth/left-out"
# This follows the name of a directory that has too many entries to list.
UNLISTED = "**"

# A scan takes a few microseconds for each entry, so it enters new directories only up to this many more entries.
MAX_NEW_ENTRIES = 5_000
MAX_CHECKSUM_BYTES = 10 << 20

# The size and the modification time of a file. A directory, whose name ends with a slash, has DIRECTORY.
Stamp = tuple[int, int]
DIRECTORY = (-1, 0)
UNREADABLE = (0, 0)


class Project:
    """One version of a directory, as the hearth command has packed it into an archive.

    It describes files in the way that ProjectMirror.java expects.
    """

    def __init__(self, directory: Path, archive: Path) -> None:
        self.directory = directory
        with zipfile.ZipFile(archive) as packed:
            entries = {entry.filename: (entry.CRC, entry.file_size) for entry in packed.infolist()}
            left_out = packed.read(LEFT_OUT).decode().split("\n")
        del entries[LEFT_OUT]
        self._checksums = {name: value for name, value in entries.items() if not name.endswith("/")}
        self._kinds = {_kind(name) for name in self._checksums}
        self._stamps = {name: self._stamp_of(name) for name in [*left_out, *entries] if name}
        self._stamps |= {name.removesuffix(UNLISTED): DIRECTORY for name in left_out if name.endswith("/" + UNLISTED)}
        # The server may have taken minutes to start since the archive was written.
        packed_at = archive.stat().st_mtime_ns
        for name, (_, size) in self._checksums.items():
            self._stamps[name] = size, min(self._stamps[name][1], packed_at)
        # The archive does not list virtual environments and the like, and nothing watches them.
        self._unrelated: set[str] = set()
        unknown = self._scan().keys() - self._stamps.keys()
        self._unrelated = {name for name in unknown if self._was_unrelated(name, packed_at)}

    def __len__(self) -> int:
        return len(self._stamps)

    def differences(self, newer: "Project") -> list[str]:
        """Returns the paths because of which a session with this version cannot stand for a newer one."""
        return sorted({name for name, _ in self._checksums.items() ^ newer._checksums.items()})

    def describe(self) -> dict[str, str]:
        """Describes every path of the version, whether it was sent or not."""
        checksums = {name: checksum for name, (checksum, _) in self._checksums.items()}
        return {name: _describe(stamp, checksums.get(name)) for name, stamp in self._stamps.items()}

    def changes(self) -> dict[str, Stamp | None]:
        """Returns the paths that were written, added or removed (None) since the last call of accept."""
        now = self._scan()
        if now == self._stamps:
            return {}
        removed = dict.fromkeys(self._stamps.keys() - now.keys())
        return removed | {name: stamp for name, stamp in now.items() if self._stamps.get(name) != stamp}

    def describe_changes(self, changes: dict[str, Stamp | None]) -> dict[str, str | None]:
        return {name: stamp and _describe(stamp, self._checksum_of(name, stamp)) for name, stamp in changes.items()}

    def edits(self, changes: dict[str, Stamp | None]) -> dict[str, bool]:
        """Returns the changes that the session's UDFs would miss, and whether each of those files still exists."""
        return {name: stamp is not None for name, stamp in changes.items() if self._is_edit(name, stamp)}

    def is_module(self, name: str) -> bool:
        """Reports whether UDFs may have imported a file. The running script and a file of cells are no modules."""
        if not name.endswith(".py") or name not in self._checksums:
            return False
        path = self.directory / name
        script = getattr(sys.modules["__main__"], "__file__", None)
        with suppress(OSError):
            return not (re.search(rb"(?m)^# ?%%", path.read_bytes()) or (script and path.samefile(script)))
        return True

    def accept(self, changes: dict[str, Stamp | None]) -> None:
        """Notes that the server knows of changes."""
        for name, stamp in changes.items():
            if stamp:
                self._stamps[name] = stamp
            else:
                del self._stamps[name]

    def _is_edit(self, name: str, stamp: Stamp | None) -> bool:
        """A new file counts if it resembles its siblings, as feb.csv does beside jan.csv, and plot.png does not."""
        if name in self._checksums:
            return stamp is None or self._checksum_of(name, stamp) != self._checksums[name][0]
        is_new_file = name not in self._stamps and stamp != DIRECTORY
        return is_new_file and _kind(name) in self._kinds

    def _scan(self) -> dict[str, Stamp]:
        found = {name: stamp for name, stamp in self._stamps.items() if name.startswith(".hearth/")}
        limit = len(self._stamps) + MAX_NEW_ENTRIES
        directories = deque([""])
        while directories:
            directory = directories.popleft()
            children = {} if directory + UNLISTED in self._stamps else self._list(directory)
            too_many = directory and directory not in self._stamps and len(found) + len(children) > limit
            if too_many or directory + UNLISTED in self._stamps:
                found[directory + UNLISTED] = DIRECTORY
                continue
            found |= children
            directories += [name for name, stamp in children.items() if stamp is DIRECTORY]
        return found

    def _list(self, directory: str) -> dict[str, Stamp]:
        found = {}
        with suppress(OSError), os.scandir(self.directory / directory) as children:
            for child in children:
                name = directory + child.name + ("/" if child.is_dir() else "")
                if name not in self._stamps and (name in self._unrelated or _is_scratch(child.name)):
                    continue
                try:
                    status = child.stat()
                except OSError:  # a broken link
                    found[name] = UNREADABLE
                    continue
                found[name] = DIRECTORY if name[-1] == "/" else (status.st_size, status.st_mtime_ns)
        return found

    def _stamp_of(self, name: str) -> Stamp:
        if name.endswith(("/", "/" + UNLISTED)):
            return DIRECTORY
        try:
            status = (self.directory / name).stat()
        except OSError:
            return UNREADABLE
        return status.st_size, status.st_mtime_ns

    def _was_unrelated(self, name: str, packed_at: int) -> bool:
        """Reports whether the hearth command has seen a path, and has neither sent nor listed it."""
        try:
            return (self.directory / name).stat().st_mtime_ns <= packed_at
        except OSError:
            return False

    def _checksum_of(self, name: str, stamp: Stamp) -> int | None:
        if stamp == DIRECTORY or stamp[0] > MAX_CHECKSUM_BYTES or not (self.directory / name).is_file():
            return None
        try:
            return zlib.crc32((self.directory / name).read_bytes())
        except OSError:
            return None


def _describe(stamp: Stamp, checksum: int | None) -> str:
    fields = stamp if checksum is None else (*stamp, checksum)
    return "" if stamp == DIRECTORY else " ".join(map(str, fields))


def _is_scratch(base: str) -> bool:
    """Reports whether a new entry is one that tools write all the time, and that no query reads."""
    return base.startswith(".") or base.endswith(".ipynb") or base == "__pycache__"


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


def _is_edited(module: object, project: Path) -> bool:
    file = inspect.getattr_static(module, "__file__", None)  # getattr would load a lazy module
    if not isinstance(file, str) or "site-packages" in file:  # the virtual environment is often in the project
        return False
    path = Path(file).resolve()
    return path.is_relative_to(project) and path.is_file() and path.stat().st_mtime > IMPORT_TIME
