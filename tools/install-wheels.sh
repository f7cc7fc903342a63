#!/usr/bin/env bash
# Downloads the wheels of tools/wheels.txt, and prints their directory. Tests give it to workers as their index.
set -euo pipefail
cd "$(dirname "$0")/.."

umask 022
env=$(tools/install-python.sh uv)
dir=$(dirname "$env")/wheels
exec 9>"$dir.lock"
flock 9

if ! cmp -s tools/wheels.txt "$dir/installed.txt"; then
	rm -rf "$dir"
	# One at a time, because the list has two versions of a package.
	xargs -n 1 -P 3 "$env/bin/python" -m pip download --quiet --disable-pip-version-check --no-deps --only-binary :all: --dest "$dir" \
		<tools/wheels.txt >&2
	cp tools/wheels.txt "$dir/installed.txt"
fi
echo "$dir"
