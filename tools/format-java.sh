#!/usr/bin/env bash
# Formats the Java files with google-java-format, which needs Java 17. With --check, it only lists
# those that are not formatted, and fails if there are any.
set -euo pipefail
cd "$(dirname "$0")/.."

version=1.28.0 # the last that runs on Java 17
sha256=32342e7c1b4600f80df3471da46aee8012d3e1445d5ea1be1fb71289b07cc735
jar=.cache/tools/google-java-format-$version-all-deps.jar

if [ ! -f "$jar" ]; then
	mvn --batch-mode --quiet org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy \
		-Dartifact=com.google.googlejavaformat:google-java-format:$version:jar:all-deps -DoutputDirectory=.cache/tools >&2
fi
sha256sum --check --quiet <<<"$sha256  $jar"

format() {
	git ls-files -co --exclude-standard '*.java' |
		xargs "${JAVA_HOME:+$JAVA_HOME/bin/}java" -XX:TieredStopAtLevel=1 -jar "$jar" "$@"
}

if [ "${1:-}" != --check ]; then
	format --replace
elif ! format --dry-run --set-exit-if-changed >&2; then
	echo "these files are not formatted: run make java" >&2
	exit 1
fi
