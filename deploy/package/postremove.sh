#!/bin/sh
# After the files are removed. The users and the data stay: a data directory holds
# the identity of a member and perhaps the last copy of what was acknowledged.
set -e

[ ! -d /run/systemd/system ] || systemctl daemon-reload
if [ "$1" = purge ]; then
	echo "hearth: data is left in /var/lib/hearth-master and /var/lib/hearth-worker"
fi
