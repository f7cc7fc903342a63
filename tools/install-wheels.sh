#!/usr/bin/env bash
# Downloads the wheels of tools/wheels.txt, and prints their directory. Tests give it to workers as their index.
# With an argument such as "notebook", the directory also has those of tools/wheels-notebook.txt.
set -euo pipefail
cd "$(dirname "$0")/.."

umask 022
env=$(tools/install-python.sh uv)
dir=$(dirname "$env")/wheels${1:+-$1}
list=$(cat tools/wheels.txt ${1:+"tools/wheels-$1.txt"})
exec 9>"$dir.lock"
flock 9

if ! cmp -s - "$dir/installed.txt" <<<"$list"; then
	rm -rf "$dir"
	# One at a time, because the list has two versions of a package.
	xargs -n 1 -P 3 "$env/bin/python" -m pip download --quiet --disable-pip-version-check --no-deps --only-binary :all: --dest "$dir" \
		<<<"$list" >&2
	echo "$list" >"$dir/installed.txt"
fi
echo "$dir"
