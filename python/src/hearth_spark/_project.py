"""Compares the versions of a notebook's project."""

import inspect
import sys
import time
import warnings
import zipfile
from pathlib import Path

# Python does not record when it imported a module. Notebooks import this package at about the same time.
IMPORT_TIME = time.time()

# Jupyter and logging rewrite these files while a notebook runs. The last one lists the files that were not sent.
ALWAYS_CHANGING = (".ipynb", ".log", ".hearth/left-out")
# A new file of these kinds beside the notebook is a figure that it has saved.
FIGURES = (".png", ".svg", ".pdf", ".html")


class Project:
    """One version of a directory, as the hearth command has packed it into an archive."""

    def __init__(self, directory: Path, archive: Path) -> None:
        self.directory = directory
        with zipfile.ZipFile(archive) as packed:
            entries = [entry for entry in packed.infolist() if not entry.filename.endswith((*ALWAYS_CHANGING, "/"))]
        self._checksums = {entry.filename: (entry.CRC, entry.file_size) for entry in entries}
        self._modified = {name: self._modified_at(name) for name in self._checksums}

    def differences(self, newer: "Project") -> list[str]:
        """Returns the files because of which a session with this version cannot stand for a newer one."""
        names = {name for name, _ in self._checksums.items() ^ newer._checksums.items()}
        return sorted(name for name in names if not self._is_new_figure(name))

    def _is_new_figure(self, name: str) -> bool:
        return name not in self._checksums and name.endswith(FIGURES) and (self.directory / name).parent == Path.cwd()

    def new_edits(self) -> list[str]:
        """Returns the files that were written or removed since the last call, or since they were packed."""
        before, self._modified = self._modified, {name: self._modified_at(name) for name in self._modified}
        return [name for name in before if before[name] != self._modified[name]]

    def _modified_at(self, name: str) -> int | None:
        try:
            return (self.directory / name).stat().st_mtime_ns
        except OSError:
            return None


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
