#!/usr/bin/env bash
# Fails if a change could break what users have stored or scripted. The baseline is Git's history of the current
# branch, because a baseline in a file can be recorded again. See docs/internals/adr/0023-feature-levels.md.
# Usage: tools/check-stored.sh BUF
set -euo pipefail
cd "$(dirname "$0")/.."

buf=$(realpath "$1")
released=7fe250dc # the first commit that counts as released
interfaces=cmd/testdata/releases/interfaces.txt
steps=docs/operators/upgrade-steps.md
status=0
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

fail() {
	echo "$*" >&2
	status=1
}

# versions PATH prints the commits that may have another version of PATH.
versions() {
	echo "$released"
	git log --full-history --format=%h "$released..HEAD" -- "$1"
}

# frozen COMMIT PATH... checks that the files under the paths are still as in COMMIT.
frozen() {
	local commit=$1 file
	shift
	while read -r file; do
		fail "$file is not as in $commit, but it stands for data that users have: restore it, and add a new fixture"
	done < <(git diff --name-only --no-renames --diff-filter=DMT "$commit" -- "$@")
}

check_fixtures() {
	local commit file
	# The newest random log may be recorded again. A fixture of its feature level comes with a log that may not.
	local fixtures=(fsm/testdata/snapshot 'cmd/testdata/releases/*/*' fsm/testdata/replay ':!fsm/testdata/replay/newest.zst')
	frozen "$released" fsm/testdata/snapshot
	while read -r commit; do
		git diff-tree -r -m -z --no-commit-id --name-only --no-renames --diff-filter=A "$commit" -- "${fixtures[@]}" >"$work/added"
		while read -r -d '' file; do
			frozen "$commit" "$file"
		done <"$work/added"
	done < <(git log --full-history --format=%h "$released..HEAD" -- "${fixtures[@]}")
}

check_golden_log() {
	local commit file
	for commit in $(versions fsm/testdata/log); do
		for file in $(git ls-tree -r --name-only "$commit" fsm/testdata/log); do
			git show "$commit:$file" >"$work/old"
			cmp -s -n "$(stat -c %s "$work/old")" "$work/old" "$file" ||
				fail "$file no longer starts as in $commit, but an old log must keep its outcomes: only append to it"
		done
	done
}

check_stored_messages() {
	local commit
	mkdir "$work/now"
	cp -r proto/replog "$work/now" # away from buf.yaml, which could relax the rules
	for commit in $(versions 'proto/replog/*.proto'); do
		mkdir "$work/$commit"
		git archive "$commit" proto/replog | tar -x -C "$work/$commit"
		(cd "$work" && "$buf" breaking now --against "$commit/proto" >&2) ||
			fail "proto/replog has lost or changed something that $commit stores: keep the field, and mark it as deprecated"
	done
}

check_interfaces() {
	local commit line
	for commit in $(versions "$interfaces"); do
		git show "$commit:$interfaces" 2>/dev/null || true # the first commits have the list in a fixture
	done | sort -u >"$work/promised"
	while read -r line; do
		grep -qF "\`$line\`" "$steps" ||
			fail "\`$line\` is a stable interface: bring it back, or quote it in a step in $steps"
	done < <(sort -u "$interfaces" | comm -23 "$work/promised" -)
}

if ! git merge-base --is-ancestor "$released" HEAD 2>/dev/null; then
	echo "this check needs the history since $released: run git fetch --unshallow" >&2
	exit 1
fi
check_fixtures
check_golden_log
check_stored_messages
check_interfaces
exit "$status"
