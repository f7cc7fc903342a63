#!/usr/bin/env bash
# Builds the wheel of python/ around a binary for any platform, and prints the wheel's path.
#
# usage: wheel.sh BINARY DIRECTORY
set -euo pipefail
binary=$(realpath "$1") out=$(realpath -m "$2")
cd "$(dirname "$0")/../.."

umask 022
uv=$(tools/install-python.sh uv)/bin
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT

cp -r --no-preserve=mode python/{pyproject.toml,hatch_build.py,README.md,src} LICENSE "$stage"
install -m 755 "$binary" "$stage/hearth"
deploy/package/licenses.sh >"$stage/THIRD-PARTY-LICENSES"
GO=$("${GO:-go}" env GOROOT)/bin/go \
	"$uv/uv" build --quiet --wheel --python "$uv/python" --build-constraints python/requirements-dev.txt "$stage"
install -D -m 644 -t "$out" "$stage"/dist/*.whl
echo "$out/$(basename "$stage"/dist/*.whl)"
