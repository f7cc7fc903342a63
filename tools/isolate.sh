#!/usr/bin/env bash
# Runs a command in its own network, mount and PID namespaces. However the command ends, the kernel
# then removes every process, mount, network namespace and temporary file that it created.
set -euo pipefail

if [ $$ != 1 ]; then
	if [ "$(id -u)" != 0 ]; then
		echo "$0: creating namespaces needs root" >&2
		exit 1
	fi
	exec setpriv --pdeathsig KILL unshare --net --pid --fork --kill-child --mount-proc "$0" "$@"
fi

# ip keeps the names of network namespaces in /run.
mount -t tmpfs isolate /run
export TMPDIR=/run/tmp
mkdir "$TMPDIR"
ip link set lo up
# With only 127.0.0.1, getaddrinfo finds nothing for programs that set AI_ADDRCONFIG, such as Slurm.
ip address add 127.0.0.2/8 dev lo
# No exec: as PID 1, this shell reaps orphans.
HEARTH_E2E_ISOLATED=1 "$@"
exit
