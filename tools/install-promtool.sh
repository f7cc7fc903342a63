#!/usr/bin/env bash
# Puts promtool at the given path: the installed one, or else the one in Debian's package, which is
# much faster than building it. It needs no root, installs no package and starts no service.
set -euo pipefail

target=${1:?usage: $0 PATH}
mkdir -p "$(dirname "$target")"
if installed=$(command -v promtool); then
	ln -sf "$installed" "$target"
	exit
fi
if ! command -v apt-get >/dev/null; then
	echo "this needs promtool: install Prometheus" >&2
	exit 1
fi

dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
mkdir "$dir/lists"
options=(-qq -o APT::Sandbox::User=root)
# Debian 13 moved promtool to a package of its own.
download() { (cd "$dir" && { apt-get "${options[@]}" download promtool 2>/dev/null || apt-get "${options[@]}" download prometheus; }); }
if ! download 2>/dev/null; then # the system's package lists are missing or stale
	options+=(-o Dir::State::Lists="$dir/lists" -o Dir::Cache="$dir")
	apt-get "${options[@]}" update
	download
fi
dpkg-deb --fsys-tarfile "$dir"/*.deb | tar -x -C "$dir" ./usr/bin/promtool
install "$dir/usr/bin/promtool" "$target"
