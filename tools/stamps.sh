#!/usr/bin/env bash
# Records and reports which steps a tree has passed (ADR 0007).
#
# usage: stamps.sh tree                         prints Git's hash of the files as they are now, committed or not
#        stamps.sh mtimes                       prints the modification time of each of those files
#        stamps.sh add TREE STEP passed|failed SECONDS
#        stamps.sh passed TREE STEP             succeeds if the step's latest result is a pass
#        stamps.sh report SHARD/STEP...         prints the results of this tree, and fails unless all are passes
#
# A stamp is the file $STAMP_DIR/TREE/STEP.TIME.RESULT. Stamps are only added, so copying one such directory into
# another merges them, and cannot hide a later failure.
set -euo pipefail
cd "$(dirname "$0")/.."
export LC_ALL=C
shopt -s nullglob
dir=${STAMP_DIR:-.cache/stamps}

# Only .gitignore counts. A file that the developer's own settings hide is compiled all the same.
list_files() {
	git ls-files -z --cached --others --exclude-per-directory=.gitignore
}

# A new index has no entries that Git assumes to be unchanged. With a temporary object store as well, nothing is
# written to the repository, in which root would leave files that its owner cannot change.
tree() (
	scratch=$(mktemp -d)
	trap 'rm -rf "$scratch"' EXIT
	list_files >"$scratch/files" || exit
	export GIT_INDEX_FILE=$scratch/index GIT_OBJECT_DIRECTORY=$scratch
	git -c core.fileMode=true -c core.splitIndex=false update-index --add --remove --info-only -z --stdin <"$scratch/files" &&
		git write-tree --missing-ok
)

# latest TREE STEP prints the path of the newest stamp, if there is one.
latest() {
	local stamps=("$dir/$1/$2".*.{passed,failed})
	printf '%s\n' "${stamps[@]}" | sort | tail -n 1
}

report() {
	local tree commit entry stamp failures details missing=0
	tree=$(tree)
	commit=$(git rev-parse --short=8 HEAD)
	if [ "$tree" = "$(git rev-parse 'HEAD^{tree}')" ]; then
		echo "tree $tree, which is that of commit $commit"
	else
		echo "tree $tree, which is commit $commit with changed or untracked files"
	fi
	for entry; do
		stamp=$(latest "$tree" "${entry#*/}")
		failures=("$dir/$tree/${entry#*/}".*.failed)
		case $stamp in
		*.passed) details="passed  $(<"$stamp")${failures[0]:+ (earlier failures: ${#failures[@]})}" ;;
		*.failed) details="FAILED  $(<"$stamp")" ;;
		*) details="not run" ;;
		esac
		[[ $stamp == *.passed ]] || missing=$((missing + 1))
		printf '%-9s %-15s %s\n' "${entry%%/*}" "${entry#*/}" "$details"
	done
	echo "this tree has passed $(($# - missing)) of $# steps, by the stamps in $dir"
	[ $missing = 0 ]
}

case ${1-} in
tree) tree ;;
mtimes) list_files | sort -zu | { xargs -0 stat -c '%y %n' 2>/dev/null || true; } ;; # tree notices a deleted file
add)
	mkdir -p "$dir/$2"
	printf '%5d s, %s, %s\n' "$5" "$(date -u '+%F %R UTC')" "$("${GO:-go}" version | cut -d' ' -f3-)" \
		>"$dir/$2/$3.$(date -u +%Y%m%dT%H%M%S.%NZ).$4"
	;;
passed) [[ $(latest "$2" "$3") == *.passed ]] ;;
report) report "${@:2}" ;;
*)
	sed -n '/^# usage/,/^#$/s/^# //p' "$0" >&2
	exit 2
	;;
esac
