#!/usr/bin/env bash
# Builds the wheel of python/ as pip does, for $GOOS and $GOARCH, and prints the wheel's path. Tests pass the binary
# that they test, which saves a second build.
#
# usage: wheel.sh [BINARY] DIRECTORY
set -euo pipefail
if [ $# = 2 ]; then
	HEARTH_WHEEL_BINARY=$(realpath "$1")
	export HEARTH_WHEEL_BINARY
	shift
fi
out=$(realpath -m "$1")
cd "$(dirname "$0")/../.."

umask 022
uv=$(tools/install-python.sh uv)/bin
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT

# With --quiet, uv would also hide the reason for a failure.
"$uv/uv" build --wheel --python "$uv/python" --build-constraints python/requirements-dev.txt --out-dir "$stage" python \
	2>"$stage/log" || { cat "$stage/log" >&2; exit 1; }
install -D -m 644 -t "$out" "$stage"/*.whl
echo "$out/$(basename "$stage"/*.whl)"
