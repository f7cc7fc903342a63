#!/bin/sh
# dpkg passes "configure" and the old version; rpm passes the number of installed versions.
# This starts and stops nothing. A running worker reloads and keeps its executors.
set -e

upgrade=
case "$1" in
configure) [ -z "${2:-}" ] || upgrade=yes ;;
[1-9]*) [ "$1" -lt 2 ] || upgrade=yes ;;
*) exit 0 ;;
esac

[ -d /run/systemd/system ] || exit 0
systemctl daemon-reload

if [ -z "$upgrade" ]; then
	echo "hearth: to set up this host, run: hearth cluster install BUNDLE (see hearth cluster --help)"
	exit 0
fi
if systemctl is-active --quiet hearth-worker; then
	# The reload fails harmlessly if the cluster has no leader.
	systemctl reload hearth-worker ||
		echo "hearth: the worker still runs the old version; once the cluster has a leader, run: systemctl reload hearth-worker" >&2
fi
if systemctl is-active --quiet hearth-master; then
	# Restarting masters automatically could lose the quorum.
	echo "hearth: the master still runs the old version; on one master at a time, run: systemctl restart hearth-master"
fi
