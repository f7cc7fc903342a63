#!/usr/bin/env bash
# Generates TPC-H's tables as Parquet, and prints their directory. Its subdirectory tpch has the 22 queries,
# from the jar of Spark's own tests. With "tpcds" as the second argument, it does the same for TPC-DS.
set -euo pipefail
cd "$(dirname "$0")/.."

suite=${2:-tpch}
if [[ $# -gt 2 || ! ${1:-} =~ ^[0-9]+(\.[0-9]+)?$ || ! $suite =~ ^tpc(h|ds)$ ]]; then
	echo "usage: $0 SCALE [tpcds], with a scale such as 1 or 0.01" >&2
	exit 2
fi
version=4.3.0
sha256=3f52dc1dace8364af4f4d1ad928099166ac87778d2a6d8da0c6375344b86638a

umask 022
mkdir -p ".cache/$suite"
dir=$(realpath ".cache/$suite")/$1
if [ ! -d "$dir" ]; then
	echo "generating $suite at scale $1 in $dir" >&2
	# The rename keeps an interrupted installation from looking complete.
	partial=$(mktemp -d "$dir.XXXXXX")
	trap 'rm -rf "$partial"' EXIT
	programs=$(tools/install-python.sh "$suite")/bin
	generator=("$programs/tpchgen-cli")
	if [ "$suite" = tpcds ]; then
		generator=("$programs/tpcgen-cli" tpcds)
	fi
	"${generator[@]}" parquet --quiet --scale-factor "$1" --output-dir "$partial" >&2
	mvn --batch-mode --quiet org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy \
		-Dartifact="org.apache.spark:spark-sql_2.13:$version:jar:tests" -DoutputDirectory="$partial" >&2
	jar=$partial/spark-sql_2.13-$version-tests.jar
	sha256sum --check --quiet <<<"$sha256  $jar" >&2
	unzip -q "$jar" "$suite/*.sql" -d "$partial"
	rm "$jar"
	# Spark's query 30 has a column's name from an older version of TPC-DS than the generator's.
	sed -i 's/c_last_review_date\b/&_sk/g' "$partial/$suite"/*.sql
	chmod 755 "$partial"
	mv -T "$partial" "$dir"
fi
echo "$dir"
