#!/usr/bin/env bash
# Installs SeaweedFS into .cache, and prints the path of its program. It needs no root.
set -euo pipefail

dir=$("$(dirname "$0")/install-conda.sh" seaweedfs 4.18)
echo "$dir/bin/weed"
