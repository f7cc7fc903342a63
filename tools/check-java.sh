#!/usr/bin/env bash
# Compiles spark/jvm against an installation of Spark, and fails unless the committed jar has the same
# classes. One jar serves all releases, so it must link to each in the same way. The shims are left
# out, because they are meant to differ.
set -euo pipefail

if [[ $# != 1 || ! -d $1/jars ]]; then
	echo "usage: $0 SPARK_HOME" >&2
	exit 2
fi
jars=$(realpath "$1/jars")
cd "$(dirname "$0")/../spark/jvm"

compiler=$(../../tools/install-ecj.sh)

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/built"
python3 -m zipfile --extract hearth-spark.jar "$work/committed"

# The options are those that Maven passes. The arguments are a module and its Java release.
compile() {
	"${JAVA_HOME:+$JAVA_HOME/bin/}java" -XX:TieredStopAtLevel=1 -jar "$compiler" -nowarn -proc:none -encoding UTF-8 \
		-g -preserveAllLocals --release "$2" -d "$work/built" \
		-classpath "$work/built$(printf ':%s' "$jars"/*.jar)" "$1/src/main/java"
}
compile core 8
if compgen -G "$jars/spark-connect_2.13-4*" >/dev/null; then
	compile connect 17
fi

cd "$work"
differences=$(diff --recursive --brief built committed | grep -v '^Only in committed' || true)
if [ -n "$differences" ]; then
	echo "$differences" >&2
	echo "run make java. If that changes nothing, a signature differs in $jars, and needs a shim" >&2
	exit 1
fi
