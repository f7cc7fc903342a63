"""Writes the time zones that Hearth embeds, from the Python project's build of IANA's database.

usage: time-zones.py OUTPUT, with the Python of tools/install-python.sh tzdata

The archive has a TZif file for each name. The comment of an alias is its target, and the archive's own comment is
IANA's version. Nothing is compressed, so the bytes depend only on the pinned package.
"""

from __future__ import annotations

import importlib.metadata
import sys
import zipfile
from pathlib import Path


def main(output: str) -> None:
    """Writes the archive."""
    package = Path(str(importlib.metadata.distribution("tzdata").locate_file("tzdata")))
    source = [line.split() for line in (package / "zoneinfo/tzdata.zi").read_text().splitlines()]
    version = next(words[2] for words in source if words[:2] == ["#", "version"])
    targets = {words[2]: words[1] for words in source if words[:1] == ["L"]}
    with zipfile.ZipFile(output, "w") as archive:
        archive.comment = version.encode()
        for name in sorted((package / "zones").read_text().split()):
            entry = zipfile.ZipInfo(name)  # dated 1980
            entry.comment = targets.get(name, "").encode()
            archive.writestr(entry, (package / "zoneinfo" / name).read_bytes())


if __name__ == "__main__":
    main(sys.argv[1])
