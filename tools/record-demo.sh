#!/usr/bin/env bash
# Records a run of "hearth demo" as an animated SVG, in real time. It keeps the old file if the demo fails.
set -euo pipefail
cd "$(dirname "$0")/.."

target=${1:?usage: $0 FILE.svg}
recorder=$(tools/install-python.sh recorder)/bin/termtosvg
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT

# The recorder ignores the exit status, and stops at the end of its input.
mkfifo "$dir/input"
PATH=$PWD/bin:$PATH "$recorder" "$dir/demo.svg" --template window_frame --screen-geometry 120x24 --loop-delay 10000 \
	--command "sh -c 'echo $ hearth demo && hearth demo && touch $dir/passed'" <>"$dir/input"
[ -e "$dir/passed" ] || { echo "the demo failed, so $target is unchanged" >&2; exit 1; }
install -m 644 "$dir/demo.svg" "$target"
