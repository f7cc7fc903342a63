#!/usr/bin/env bash
# Downloads Keycloak with Maven, and prints its directory. Keycloak writes into that directory, so tests copy it.
set -euo pipefail
cd "$(dirname "$0")/.."

version=26.7.3
sha256=77657f30b7e90d70f727712ce1c967f430fd6a5e9f458d32d8c6df0635345f47

umask 022
mkdir -p .cache/tools
dir=$(realpath .cache/tools)/keycloak-$version
exec 9>"$dir.lock"
flock 9

if [ ! -d "$dir" ]; then
	echo "installing Keycloak $version in $dir" >&2
	# The rename keeps an interrupted installation from looking complete.
	partial=$(mktemp -d "$dir.XXXXXX")
	trap 'rm -rf "$partial"' EXIT
	mvn --batch-mode --quiet org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy \
		-Dartifact="org.keycloak:keycloak-quarkus-dist:$version:tar.gz" -DoutputDirectory="$partial" >&2
	archive=$partial/keycloak-quarkus-dist-$version.tar.gz
	sha256sum --check --quiet <<<"$sha256  $archive" >&2
	tar -xzf "$archive" -C "$partial" --no-same-owner
	mv -T "$partial/keycloak-$version" "$dir"
fi
echo "$dir"
