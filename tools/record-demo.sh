#!/usr/bin/env bash
# Records a command as an animated SVG, in real time. It keeps the old file if the command fails.
# With SPARK_HOME, the command gets a temporary cluster from "hearth dev".
set -euo pipefail
cd "$(dirname "$0")/.."

command=${3:?usage: $0 FILE.svg COLUMNSxROWS COMMAND}
target=$1 geometry=$2
recorder=$(tools/install-python.sh recorder)/bin/termtosvg
dir=$(mktemp -d)
dev=
trap '[ -z "$dev" ] || kill "$dev" || true; wait; rm -rf "$dir"' EXIT
export PATH=$PWD/bin:$PATH TERM=xterm

if [ -n "${SPARK_HOME:-}" ]; then
	export XDG_CONFIG_HOME=$dir/config HEARTH_CLUSTER=dev
	hearth dev --dir "$dir/cluster" >"$dir/dev.log" 2>&1 &
	dev=$!
	until grep -qs 'The cluster is ready' "$dir/dev.log"; do
		kill -0 "$dev" || { cat "$dir/dev.log" >&2; exit 1; }
		sleep 1
	done
fi

# The recorder ignores the exit status, and stops at the end of its input.
mkfifo "$dir/input"
"$recorder" "$dir/demo.svg" --template window_frame --screen-geometry "$geometry" --loop-delay 10000 \
	--command "sh -c 'echo $ $command && $command && touch $dir/passed'" <>"$dir/input"
[ -e "$dir/passed" ] || { echo "the command failed, so $target is unchanged" >&2; exit 1; }
install -m 644 "$dir/demo.svg" "$target"
