"""Builds the hearth binary with Go, and takes the wheel's version and platform from that binary.

Every wheel is built here: by `make wheel`, for a release, and when pip or uv installs from a Git URL or a clone.
"""

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any, NoReturn

from hatchling.builders.hooks.plugin.interface import BuildHookInterface
from hatchling.metadata.plugin.interface import MetadataHookInterface

# The Linux binary is static, so it runs with any C library. Go needs macOS 12.
PLATFORMS = {
    ("linux", "amd64"): "manylinux_2_17_x86_64.musllinux_1_1_x86_64",
    ("linux", "arm64"): "manylinux_2_17_aarch64.musllinux_1_1_aarch64",
    ("darwin", "amd64"): "macosx_12_0_x86_64",
    ("darwin", "arm64"): "macosx_12_0_arm64",
}

PACKAGE = Path(__file__).resolve().parent
REPOSITORY = PACKAGE.parent
GO = os.environ.get("GO", "go")
# deploy/package/wheel.sh sets this for a test, whose wheel must hold the binary under test.
FINISHED_BINARY = os.environ.get("HEARTH_WHEEL_BINARY")
# An installer may run the hooks several times. With a fixed path, Go sees that the binary is up to date.
BINARY = FINISHED_BINARY or str(REPOSITORY / ".cache/wheel/hearth")


def fail(reason: str) -> NoReturn:
    """Exits with a message. pip and uv would show an exception with its traceback."""
    sys.exit(f"cannot build hearth-spark: {reason}")


def run(*command: str) -> bytes:
    """Returns the output of a command. It runs beside go.mod, from which Go chooses its toolchain."""
    try:
        return subprocess.check_output(command, cwd=REPOSITORY)
    except subprocess.CalledProcessError:
        fail(f"`{' '.join(command)}` has failed with the error above")
    except OSError as error:
        fail(str(error))


def release_in(text: str) -> tuple[int, ...]:
    """Returns the Go release in go.mod or in the output of `go version`, or an empty tuple if there is none."""
    found = re.search(r"\bgo ?(\d+)\.(\d+)(?:\.(\d+))?", text)
    return tuple(map(int, found.groups("0"))) if found else ()


def check_requirements() -> None:
    """Exits with advice unless this machine has Hearth's source and a Go that can compile it."""
    if sys.platform not in {system for system, _ in PLATFORMS}:
        fail("Hearth runs only on Linux and macOS. On Windows, install it in WSL 2.")
    if not (REPOSITORY / "cmd/hearth").is_dir():
        fail("it needs Hearth's whole repository, and not only python/. Build the wheel in a clone, with `make wheel`.")
    needed = release_in((REPOSITORY / "go.mod").read_text())
    problem = f"it needs Go {'.'.join(map(str, needed))} or later to compile the hearth command"
    advice = "Install Go from https://go.dev/dl/, or ask your operator for a finished wheel."
    if not shutil.which(GO):
        fail(f"{problem}, but `{GO}` is not in PATH. {advice}")
    # A Go that may download a newer toolchain does so now, and reports the newer version.
    result = subprocess.run([GO, "version"], cwd=REPOSITORY, capture_output=True, text=True)
    if release_in(result.stdout) < needed:
        fail(f'{problem}, but `{GO} version` says "{(result.stdout or result.stderr).strip()}". {advice}')


def build_info() -> Any:
    """Returns what Go has recorded in the binary, which may be for another platform."""
    return json.loads(run(GO, "version", "-m", "-json", BINARY))


def python_version(go_version: str) -> str:
    """Converts the version of a Go module to PEP 440. An untagged commit becomes a development release."""
    if go_version == "(devel)":
        return "0.0.0.dev0"
    untagged = re.fullmatch(r"v([\d.]+)-.*(\d{14})-(.+)", go_version)
    if not untagged:
        return go_version.removeprefix("v")
    release, time, commit = untagged.groups()
    return f"{release}.dev{time}+g{commit.replace('+', '.')}"


class VersionHook(MetadataHookInterface):
    """Builds the binary, and gives the wheel its version and its licenses. Hatchling runs this hook first."""

    def update(self, metadata: dict[str, Any]) -> None:
        """Completes the table `project`."""
        check_requirements()
        if not FINISHED_BINARY:
            run("deploy/package/build.sh", BINARY)
        # A wheel's metadata can name only license files that lie beside pyproject.toml.
        shutil.copyfile(REPOSITORY / "LICENSE", PACKAGE / "LICENSE")
        (PACKAGE / "THIRD-PARTY-LICENSES").write_bytes(run("deploy/package/licenses.sh"))
        metadata["version"] = python_version(build_info()["Main"]["Version"])


class PlatformHook(BuildHookInterface):  # type: ignore[type-arg]
    """Gives the wheel the binary and its platform."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Runs before Hatchling writes the wheel."""
        settings = {setting["Key"]: setting.get("Value") for setting in build_info()["Settings"]}
        platform = settings["GOOS"], settings["GOARCH"]
        if platform not in PLATFORMS:
            fail(f"Hearth runs only on amd64 and arm64, and not on {'/'.join(platform)}.")
        build_data["shared_scripts"] = {BINARY: "hearth"}
        build_data["tag"] = "py3-none-" + PLATFORMS[platform]
        build_data["pure_python"] = False
