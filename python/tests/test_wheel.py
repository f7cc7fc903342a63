import shutil
import subprocess
import sys
from importlib import metadata

import pytest

from hatch_build import PACKAGE, python_version


@pytest.mark.parametrize(
    ("go", "python"),
    [
        ("v0.1.0", "0.1.0"),
        ("v0.1.0+dirty", "0.1.0+dirty"),
        ("v0.0.0-20261130061500-0123456789ab", "0.0.0.dev20261130061500+g0123456789ab"),
        ("v0.1.1-0.20261130061500-0123456789ab+dirty", "0.1.1.dev20261130061500+g0123456789ab.dirty"),
        ("(devel)", "0.0.0.dev0"),
    ],
)
def test_version(go, python):
    assert python_version(go) == python


def test_contents():
    wheel = metadata.distribution("hearth-spark")
    assert {"hearth", "py.typed", "LICENSE", "THIRD-PARTY-LICENSES"} <= {file.name for file in wheel.files}
    assert "Tag: py3-none-manylinux_2_17_" in wheel.read_text("WHEEL")
    assert "Tag: py3-none-musllinux_1_1_" in wheel.read_text("WHEEL")


def failed_build(source, path):
    """Calls the build backend as pip does, and returns its error, which must be a single line."""
    build = [sys.executable, "-c", f"import hatchling.build; hatchling.build.build_wheel({str(path)!r})"]
    result = subprocess.run(build, cwd=source, env={"PATH": str(path)}, capture_output=True, text=True)
    assert result.returncode == 1
    assert result.stderr.count("\n") == 1, result.stderr
    return result.stderr


@pytest.mark.parametrize(
    ("go", "want"),
    [
        (None, "`go` is not in PATH"),
        ("echo go version go1.9 linux/amd64", 'says "go version go1.9 linux/amd64"'),
        ("echo go version go1.25.12 linux/amd64", 'says "go version go1.25.12 linux/amd64"'),
        ("echo go: toolchain not available >&2; exit 1", 'says "go: toolchain not available"'),
    ],
)
def test_a_build_without_a_suitable_go_says_what_to_install(go, want, tmp_path):
    if go:
        (tmp_path / "go").write_text("#!/bin/sh\n" + go)
        (tmp_path / "go").chmod(0o700)
    error = failed_build(PACKAGE, tmp_path)
    assert error.startswith("cannot build hearth-spark: it needs Go 1.")
    assert f"{want}. Install Go from https://go.dev/dl/" in error


def test_a_build_from_a_copy_of_the_package_asks_for_the_repository(tmp_path):
    source = shutil.copytree(PACKAGE, tmp_path / "python")
    assert "needs Hearth's whole repository" in failed_build(source, tmp_path)
