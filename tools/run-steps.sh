#!/usr/bin/env bash
# Runs the steps of a tier, and prints their results and durations. A step is a target of the Makefile.
# A failure does not stop the later steps, so that one run reports everything.
# Each result becomes a stamp of the tree on which the step ran; see stamps.sh.
#
# usage: run-steps.sh [--failed] [--one-tree] [--parameters=NAMES] TIER STEP...
#
#   --failed      leaves out the steps that this tree has passed
#   --one-tree    fails if a file changes during the run, because no single tree has then passed all steps
#   --parameters  names the parameters that change what the steps check; with any, no step gets a stamp
set -euo pipefail
cd "$(dirname "$0")/.."

only_failed=false one_tree=false no_stamps=
while [[ $1 == --* ]]; do
	case $1 in
	--failed) only_failed=true ;;
	--one-tree) one_tree=true ;;
	--parameters=) ;;
	--parameters=*) no_stamps="these parameters change what the steps check: ${1#*=}" ;;
	*) echo "$0: unknown option $1" >&2 && exit 2 ;;
	esac
	shift
done
tier=$1
shift

# The times reveal a file that was changed and then changed back, as by two switches of the branch.
snapshot() {
	tree=$(tools/stamps.sh tree) && mtimes=$(tools/stamps.sh mtimes)
}
if [ -e .git ] && snapshot; then
	echo "=== tree $tree"
else
	tree='' mtimes='' no_stamps="Git cannot hash this directory"
fi

failed=() changed=false summary=
for step; do
	if $only_failed && tools/stamps.sh passed "$tree" "$step"; then
		summary+=$(printf '%-4s %7s  %s (passed earlier)' ok - "$step")$'\n'
		continue
	fi
	echo "=== make $step"
	start=$SECONDS label=ok result=passed note=
	if ! make "$step"; then
		label=FAIL result=failed
		failed+=("$step")
	fi
	seconds=$((SECONDS - start))
	if [ -z "$no_stamps" ]; then
		old_tree=$tree old_mtimes=$mtimes
		if snapshot && [ "$tree$mtimes" = "$old_tree$old_mtimes" ]; then
			tools/stamps.sh add "$tree" "$step" $result $seconds
		else
			files=$(printf '%s\n' "$old_mtimes" "$mtimes" | sort | uniq -u | cut -d' ' -f4- | sort -u | sed -n 1,3p | paste -sd' ')
			changed=true note=" (no stamp, because files changed meanwhile${files:+, such as $files})"
		fi
	fi
	summary+=$(printf '%-4s %5d s  %s' $label $seconds "$step$note")$'\n'
done

printf '\n%s%10d s  in all\n' "$summary" $SECONDS
[ -z "$no_stamps" ] || echo "no step got a stamp, because $no_stamps"
if [ ${#failed[@]} != 0 ]; then
	echo "to rerun the steps that failed: make $tier STEPS='${failed[*]}'" >&2
	exit 1
fi
if $one_tree && $changed; then
	echo "files changed during the run, so no single tree has passed these steps: run make $tier FAILED=1" >&2
	exit 1
fi
