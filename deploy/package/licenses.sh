#!/usr/bin/env bash
# Prints the licenses and notices of all code in the binary that is not Hearth's. It fails if a module has none.
set -euo pipefail
cd "$(dirname "$0")/../.."
export LC_ALL=C
shopt -s nullglob nocaseglob

echo "Hearth includes the following software, unmodified. 'go mod download MODULE@VERSION' fetches a module's source."
printf '\n==== anser\n\n'
cat web/static/anser.LICENSE.txt
printf '\n==== idiomorph\n\n'
cat web/static/idiomorph.LICENSE.txt
printf '\n==== uPlot\n\n'
cat web/static/uplot.LICENSE.txt
# Distributions move Go's own license out of GOROOT, but golang.org/x has the same one.
printf '\n==== The Go standard library\n\nSee golang.org/x/sys below.\n'
"${GO:-go}" list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}}@{{.Version}} {{.Dir}}{{end}}{{end}}' ./cmd/hearth | sort -u |
	while read -r module dir; do
		licenses=("$dir"/LICEN[CS]E* "$dir"/UNLICENSE* "$dir"/COPYING*)
		[ ${#licenses[@]} != 0 ] || { echo "$module has no license file in $dir" >&2; exit 1; }
		printf '\n==== %s\n\n' "$module"
		cat "${licenses[@]}" "$dir"/NOTICE* "$dir"/PATENTS*
	done
