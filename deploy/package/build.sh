#!/usr/bin/env bash
# Builds the binary of every package and wheel, for $GOOS and $GOARCH. Go takes its version from Git.
#
# usage: build.sh OUTPUT, which is absolute or relative to the repository's root
set -euo pipefail
cd "$(dirname "$0")/../.."

CGO_ENABLED=0 "${GO:-go}" build -trimpath -buildvcs=true -ldflags '-s -w' -o "$1" ./cmd/hearth
