#!/usr/bin/env bash
# Downloads the jars of Kafka's broker and command-line tools with Maven, and prints their directory.
set -euo pipefail
cd "$(dirname "$0")/.."

version=4.1.0

umask 022
mkdir -p .cache/tools
dir=$(realpath .cache/tools)/kafka-$version
exec 9>"$dir.lock"
flock 9

dependency() {
	echo "<dependency><groupId>$1</groupId><artifactId>$2</artifactId><version>$3</version></dependency>"
}

if [ ! -d "$dir" ]; then
	echo "installing Kafka $version in $dir" >&2
	# The rename keeps an interrupted installation from looking complete.
	partial=$(mktemp -d "$dir.XXXXXX")
	trap 'rm -rf "$partial"' EXIT
	cat >"$partial/pom.xml" <<POM
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>test</groupId><artifactId>kafka</artifactId><version>1</version>
  <dependencies>
    $(dependency org.apache.kafka kafka_2.13 "$version")
    $(dependency org.apache.kafka kafka-tools "$version")
  </dependencies>
</project>
POM
	mvn --batch-mode --quiet --strict-checksums --file "$partial/pom.xml" -DoutputDirectory="$partial/jars" \
		org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies >&2
	mv -T "$partial/jars" "$dir"
fi
echo "$dir"
