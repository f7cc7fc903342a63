#!/usr/bin/env bash
# Runs make once for each argument, and prints the durations at the end. A failure does not stop the later
# tiers, so that one run reports everything.
set -u
status=0 report=
for tier; do
	start=$SECONDS result=ok
	# shellcheck disable=SC2086 # a tier is several arguments
	make $tier || result=FAIL status=1
	report+=$(printf '%-4s %5d s  make %s' $result $((SECONDS - start)) "$tier")$'\n'
done
printf '\n%s%10d s  in all\n' "$report" $SECONDS
exit $status
