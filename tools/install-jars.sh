#!/usr/bin/env bash
# Downloads the artifacts of tools/jars.txt with Maven, and prints the directory of their repository.
# Tests give it to Spark in place of Maven Central.
# Spark's Ivy can choose another version of a dependency than Maven. The list has those too, such as Delta's slf4j-api.
set -euo pipefail
cd "$(dirname "$0")/.."

umask 022
mkdir -p .cache/tools
dir=$(realpath .cache/tools)/jars
exec 9>"$dir.lock"
flock 9

if ! cmp -s tools/jars.txt "$dir/installed.txt"; then
	echo "installing tools/jars.txt in $dir" >&2
	xargs -I {} mvn --batch-mode --quiet --strict-checksums -Dmaven.repo.local="$dir" \
		org.apache.maven.plugins:maven-dependency-plugin:3.8.1:get -Dartifact={} <tools/jars.txt >&2
	cp tools/jars.txt "$dir/installed.txt"
fi
echo "$dir"
