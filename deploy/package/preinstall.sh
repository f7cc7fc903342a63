#!/bin/sh
# Before the files are unpacked: some of them belong to these users. Called by
# dpkg with "install" or "upgrade", by rpm with the number of versions to come.
set -e

getent group hearth >/dev/null || groupadd --system hearth
for user in hearth hearth-master; do
	getent passwd $user >/dev/null || useradd --system --gid hearth --no-create-home \
		--home-dir /nonexistent --shell /usr/sbin/nologin --comment Hearth $user
done
