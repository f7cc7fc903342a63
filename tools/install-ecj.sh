#!/usr/bin/env bash
# Downloads the Java compiler that spark/jvm/pom.xml pins into .cache, and prints the path of its jar.
set -euo pipefail
cd "$(dirname "$0")/.."

version=$(sed -n 's|.*<ecj.version>\(.*\)</ecj.version>|\1|p' spark/jvm/pom.xml)
compiler=$PWD/.cache/tools/ecj-$version.jar
if [ ! -f "$compiler" ]; then
	mvn --batch-mode --quiet --non-recursive --file spark/jvm/pom.xml \
		org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy \
		-Dartifact="org.eclipse.jdt:ecj:$version" -DoutputDirectory="$(dirname "$compiler")" >&2
fi
echo "$compiler"
