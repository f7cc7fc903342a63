#!/usr/bin/env bash
# Puts the jars that YARN's daemons need besides those of PySpark into the given directory. Maven
# downloads them, so its settings choose the mirror.
set -euo pipefail

dir=${1:?usage: $0 DIRECTORY}
[ -d "$dir" ] && exit
echo "installing YARN in $dir" >&2
mkdir -p "$(dirname "$dir")"
# The rename keeps an interrupted installation from looking complete.
partial=$(mktemp -d "$(realpath "$dir").XXXXXX")
trap 'rm -rf "$partial"' EXIT
while read -r sha256 group artifact version; do
	mvn --batch-mode --quiet org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy \
		-Dartifact="$group:$artifact:$version" -DoutputDirectory="$partial" </dev/null
	sha256sum --check --quiet <<<"$sha256  $partial/$artifact-$version.jar"
done <<'JARS'
06772d24529e59939915979b3edba204d367750ef7dc5120411f35221dd4818c org.apache.hadoop hadoop-client-minicluster 3.5.0
14cde2fdfaa8890480a8e5b67aceef0c90f96682c1e23c133bafdc9e0b3255ce org.bouncycastle bcprov-jdk18on 1.82
bdc723e20834832ac6af136cb5b5ff05e43b71d4fa151cc6510d9212ee086e63 org.bouncycastle bcpkix-jdk18on 1.82
4420691958ad1c0ba275a6d6d8a6317adbdbdc9277055b6a72aa89c88cda8c7d org.bouncycastle bcutil-jdk18on 1.82
JARS
chmod 755 "$partial"
mv -T "$partial" "$dir"
