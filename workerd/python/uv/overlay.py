"""Gives this virtual environment the packages, commands and data of the one that base.txt names."""

import os
import sys
import sysconfig
from pathlib import Path

own, base = Path(sys.prefix), Path(os.fsdecode(Path("base.txt").read_bytes()))
packages = Path(sysconfig.get_path("purelib"))

# Unlike a plain path in a .pth file, addsitedir also runs the .pth files of the base.
base_packages = str(base / packages.relative_to(own))
(packages / "_hearth_base.pth").write_text(f"import site; site.addsitedir({base_packages!a})\n")


def is_script(path):
    if not path.is_file():
        return False
    with path.open("rb") as file:
        return file.read(2) == b"#!"


for source in [*base.iterdir(), *(base / "bin").iterdir()]:
    target = own / source.relative_to(base)
    if os.path.lexists(target):
        continue
    if is_script(source):  # a command such as pytest must run this interpreter, which can import the wheels
        target.write_bytes(source.read_bytes().replace(bytes(base), bytes(own)))
        target.chmod(source.stat().st_mode)
    else:
        target.symlink_to(source)
