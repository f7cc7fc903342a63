#!/usr/bin/env bash
# Records a random log with its outcomes in fsm/testdata/replay, which `make test` replays. Without an argument, the
# work tree records newest.zst again. With one, the FSM of that commit or tag records a log, which must never change.
# See docs/internals/adr/0023-feature-levels.md.
# Usage: tools/record-log.sh [COMMIT]
set -euo pipefail
cd "$(dirname "$0")/.."

root=$PWD
log=$root/fsm/testdata/replay/${1:-newest}.zst
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

if [ $# -gt 0 ]; then
	if [ -e "$log" ]; then
		echo "$log exists, and the log of a commit is never recorded again" >&2
		exit 1
	fi
	git archive "$1" go.mod go.sum fsm internal model proto | tar -x -C "$work"
	cd "$work"
	cp "$root"/fsm/random_log*_test.go fsm
fi
CGO_ENABLED=0 "${GO:-go}" test -count=1 -vet=off fsm/random_log*_test.go -record-log "$log"
