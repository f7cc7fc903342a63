#!/usr/bin/env bash
# Runs the steps of a tier, and prints their results and durations. A step is a target of the Makefile.
# A failure does not stop the later steps, so that one run reports everything.
#
# usage: run-steps.sh [--failed] TIER STEP...
#
# With --failed, it leaves out the steps that passed the last time that the tier ran them.
set -euo pipefail
cd "$(dirname "$0")/.."

only_failed=false
if [ "$1" = --failed ]; then
	only_failed=true
	shift
fi
tier=$1
shift

# A step has a file here once it has passed. The file says when, and at which commit.
passed=.cache/passed/$tier
mkdir -p "$passed"
if ! $only_failed; then
	# Before the first step, so that the steps which an interrupted run never reached do not count as passed.
	for step; do rm -f "$passed/$step"; done
fi
commit=$(git describe --always --dirty 2>/dev/null || echo "an unknown commit")

failed=false summary=
for step; do
	if [ -e "$passed/$step" ]; then
		summary+=$(printf '%-4s %7s  %s (passed %s)' ok - "$step" "$(<"$passed/$step")")$'\n'
		continue
	fi
	echo "=== make $step"
	start=$SECONDS
	if make "$step"; then
		result=ok
		echo "on $(date '+%F %R') at $commit" >"$passed/$step"
	else
		result=FAIL failed=true
	fi
	summary+=$(printf '%-4s %5d s  %s' $result $((SECONDS - start)) "$step")$'\n'
done

printf '\n%s%10d s  in all\n' "$summary" $SECONDS
if $failed; then
	echo "to rerun the steps that failed: make $tier FAILED=1" >&2
	exit 1
fi
