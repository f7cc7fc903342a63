#!/bin/sh
# Users and data are kept: a data directory may hold the last copy of the cluster's state.
set -e

[ ! -d /run/systemd/system ] || systemctl daemon-reload
if [ "$1" = purge ]; then
	echo "hearth: data is left in /var/lib/hearth-master, /var/lib/hearth-worker and /var/lib/hearth-work"
fi
