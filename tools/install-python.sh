#!/usr/bin/env bash
# Installs the packages of tools/python/NAME.txt in a virtual environment, and prints its directory.
# It reinstalls when that file changes. Concurrent calls for one name wait for each other.
set -euo pipefail
cd "$(dirname "$0")/.."

if [[ $# != 1 || ! -f tools/python/$1.txt ]]; then
	echo "usage: $0 NAME, one of: $(basename -s .txt tools/python/*.txt | xargs)" >&2
	exit 2
fi
requirements=tools/python/$1.txt

# Tests run the environment as other users, who cannot reach a Python in a home directory.
find_python() {
	for python in /usr/bin/python3 python3; do
		if "$python" -c 'import ensurepip, sys; sys.exit(sys.version_info < (3, 11))' 2>/dev/null; then
			return
		fi
	done
	echo "$requirements needs Python 3.11 or newer with venv: install python3-venv" >&2
	exit 1
}

umask 022
mkdir -p .cache/tools/python
# An environment's scripts contain its path, so it is built in place and under its real name.
dir=$(realpath .cache/tools/python)/$1
exec 9>"$dir.lock"
flock 9

if ! cmp -s "$requirements" "$dir/installed.txt" || [ ! -x "$dir/bin/python" ]; then
	find_python
	echo "installing $requirements in $dir" >&2
	"$python" -m venv --clear "$dir" >&2
	"$dir/bin/python" -m pip install --quiet --disable-pip-version-check --requirement "$requirements" >&2
	# The copy comes last, so that an interrupted installation does not look complete.
	cp "$requirements" "$dir/installed.txt"
fi
echo "$dir"
