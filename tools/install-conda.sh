#!/usr/bin/env bash
# Installs a package from conda-forge into .cache, and prints its directory. It needs no root.
# It uses micromamba, whose settings choose the mirror, or else Python and the conda project's library.
set -euo pipefail
cd "$(dirname "$0")/.."

if [[ $# != 2 ]]; then
	echo "usage: $0 PACKAGE VERSION" >&2
	exit 2
fi
package=$1 version=$2

create_environment() {
	if command -v micromamba >/dev/null; then
		micromamba create --yes --quiet --prefix "$1" --override-channels --channel conda-forge "$package==$version"
		return
	fi
	python=$(tools/install-python.sh rattler)/bin/python
	"$python" - "$1" "$package==$version" <<'PYTHON'
import asyncio, sys
from rattler import VirtualPackage, install, solve

async def main(prefix, package):
    records = await solve(["conda-forge"], [package], virtual_packages=VirtualPackage.detect())
    await install(records, prefix, show_progress=False)

asyncio.run(main(*sys.argv[1:]))
PYTHON
}

mkdir -p .cache/tools
dir=$(realpath .cache/tools)/$package-$version
exec 9>"$dir.lock"
flock 9

if [ ! -e "$dir/installed" ]; then
	echo "installing $package $version in $dir" >&2
	rm -rf "$dir"
	create_environment "$dir" >&2
	touch "$dir/installed"
fi
echo "$dir"
