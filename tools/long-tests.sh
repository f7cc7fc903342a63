#!/usr/bin/env bash
# Prints the arguments of go test that select what a short run skips or shrinks: the simulations, and the
# tests that call testtier.Long, Real or Size. It prints nothing if there are none.
#
# usage: long-tests.sh [-tags TAGS] PACKAGE...
set -euo pipefail
cd "$(dirname "$0")/.."

files=$($GO list -f '{{range .TestGoFiles}}{{$.Dir}}/{{.}} {{end}}{{range .XTestGoFiles}}{{$.Dir}}/{{.}} {{end}}' "$@")
# The packages keep their order, because go test starts them in it.
# shellcheck disable=SC2086 # one argument for each file
awk '
	function select_test() {
		dir = FILENAME
		sub(/\/[^\/]*$/, "", dir)
		if (!seen_test[test]++) tests = tests "|" test
		if (!seen_dir[dir]++) packages = packages " " dir
	}
	{ gsub(/`[^`]*`|"[^"]*"/, "") } # a string is not a call
	/^func / { test = "" }
	/^func (Test|Fuzz)/ { test = substr($2, 1, index($2, "(") - 1) }
	test ~ /^TestSim/ { select_test() }
	test != "" && /testtier\.(Long|Real|Size)[[(]/ { select_test() }
	END { if (tests != "") printf "-run \047^(%s)$\047%s\n", substr(tests, 2), packages }
' ${files//$PWD/.} </dev/null
