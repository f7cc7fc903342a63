#!/usr/bin/env bash
# Installs the pyspark package of a Spark release. SPARK_HOME is .cache/spark/VERSION/pyspark.
# If Java or Python is missing, root installs the Debian packages; other users are told which.
set -euo pipefail
cd "$(dirname "$0")/.."

if [[ $# != 1 || ! $1 =~ ^[0-9]+\.[0-9]+\.[0-9]+$ ]]; then
	echo "usage: $0 VERSION, such as 4.1.4" >&2
	exit 2
fi
version=$1
dir=.cache/spark/$version

# Java 17 runs every supported release. Debian 13 only has Java 21, which also works.
java_package() {
	if apt-cache show openjdk-17-jre-headless 2>/dev/null | grep '^Version:' >/dev/null; then
		echo openjdk-17-jre-headless
	else
		echo default-jre-headless
	fi
}

missing_packages() {
	command -v "${JAVA_HOME:+$JAVA_HOME/bin/}java" >/dev/null || java_package
	# Spark's scripts call ps.
	command -v ps >/dev/null || echo procps
	command -v python3 >/dev/null || echo python3
	[ -d "$dir" ] || python3 -m pip --version >/dev/null 2>&1 || echo python3-pip
}

if [ -n "$(missing_packages)" ]; then
	if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
		echo "Spark needs Java 17 and Python 3 with pip: install $(missing_packages | xargs)" >&2
		exit 1
	fi
	apt-get update -qq
	missing_packages | DEBIAN_FRONTEND=noninteractive xargs apt-get install -y -qq --no-install-recommends >/dev/null
fi

[ -d "$dir" ] && exit
echo "installing Spark $version in $dir" >&2
mkdir -p .cache/spark
# The rename keeps an interrupted installation from looking complete.
partial=$(mktemp -d "$dir.XXXXXX")
trap 'rm -rf "$partial"' EXIT
# The release is a source package, and compressing its jars into a wheel would double the time.
printf '[bdist_wheel]\ncompression = stored\n' >"$partial/setup.cfg"
# Spark bundles py4j, the only dependency.
DIST_EXTRA_CONFIG=$PWD/$partial/setup.cfg PIP_ROOT_USER_ACTION=ignore python3 -m pip install --quiet --disable-pip-version-check \
	--no-deps --no-compile --no-cache-dir --target "$partial" "pyspark==$version"
chmod 755 "$partial"
mv -T "$partial" "$dir"
