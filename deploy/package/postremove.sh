#!/bin/sh
# Users, keys and data are kept: a data directory may hold the last copy of the cluster's state.
set -e

[ ! -d /run/systemd/system ] || systemctl daemon-reload
if [ "$1" = purge ]; then
	for dir in /etc/hearth /var/lib/hearth-master /var/lib/hearth-worker /var/lib/hearth-work; do
		[ -z "$(ls -A "$dir" 2>/dev/null)" ] || echo "hearth: keys or data are left in $dir"
	done
fi
