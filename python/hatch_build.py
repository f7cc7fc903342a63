"""Takes the wheel's version and platform from the binary that deploy/package/wheel.sh puts beside this file."""

import json
import os
import re
import subprocess
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface
from hatchling.metadata.plugin.interface import MetadataHookInterface

# The Linux binary is static, so it runs with any C library. Go needs macOS 12.
PLATFORMS = {
    ("linux", "amd64"): "manylinux_2_17_x86_64.musllinux_1_1_x86_64",
    ("linux", "arm64"): "manylinux_2_17_aarch64.musllinux_1_1_aarch64",
    ("darwin", "amd64"): "macosx_12_0_x86_64",
    ("darwin", "arm64"): "macosx_12_0_arm64",
}


def build_info(root: str) -> Any:
    """Returns what Go has recorded in the binary, which may be for another platform."""
    go = os.environ.get("GO", "go")
    return json.loads(subprocess.check_output([go, "version", "-m", "-json", f"{root}/hearth"]))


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
    """Gives the wheel the binary's version."""

    def update(self, metadata: dict[str, Any]) -> None:
        """Completes the table `project`."""
        metadata["version"] = python_version(build_info(self.root)["Main"]["Version"])


class PlatformHook(BuildHookInterface):  # type: ignore[type-arg]
    """Gives the wheel the binary's platform."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Runs before Hatchling writes the wheel."""
        settings = {setting["Key"]: setting.get("Value") for setting in build_info(self.root)["Settings"]}
        build_data["tag"] = "py3-none-" + PLATFORMS[settings["GOOS"], settings["GOARCH"]]
        build_data["pure_python"] = False
