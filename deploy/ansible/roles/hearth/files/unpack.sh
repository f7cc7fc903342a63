#!/bin/sh
# unpack.sh ARCHIVE installs spark-VERSION.tar.gz as /opt/spark-VERSION, or a wheel of uv as /usr/local/bin/uv, and
# deletes the archive. The last step is a rename, so an interruption leaves nothing that looks complete.
set -eu
umask 022
archive=$1

unpack_uv() {
	partial=/usr/local/bin/.uv.partial
	python3 - "$archive" >"$partial" <<'END'
import sys, zipfile
wheel = zipfile.ZipFile(sys.argv[1])
[name] = [name for name in wheel.namelist() if name.endswith("/scripts/uv")]
sys.stdout.buffer.write(wheel.read(name))
END
	chmod 755 "$partial"
	sync "$partial"
	mv "$partial" /usr/local/bin/uv
}

unpack_spark() {
	name=$(basename "$archive" .tar.gz)
	version=${name#spark-} partial=/opt/.$name.partial
	rm -rf "$partial"
	mkdir -p "$partial"
	cd "$partial"
	tar -xzf "$archive" --strip-components=1 --no-same-owner --no-same-permissions
	if [ -d deps/jars ]; then
		# Give a PySpark package the layout of Apache's release.
		mkdir -p python examples/src/main
		mv deps/examples examples/src/main/python
		mv deps/* .
		mv lib pyspark python
		rm -rf deps pyspark.egg-info setup.py setup.cfg MANIFEST.in PKG-INFO
	fi
	mkdir -p conf
	chmod -R a+rX .
	if ! ls jars/spark-core_*-"$version".jar >/dev/null 2>&1; then
		rm -rf "$partial"
		echo "the archive of Spark $version has no spark-core jar of that version: correct hearth_spark_archives" >&2
		exit 1
	fi
	sync -f .
	mv -T "$partial" "/opt/$name"
}

case $archive in
*.whl) unpack_uv ;;
*) unpack_spark ;;
esac
rm "$archive"
