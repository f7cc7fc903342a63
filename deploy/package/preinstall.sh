#!/bin/sh
# Creates the master's user, and the user for work without an authenticated owner.
# The group hearth may read /etc/hearth, so hearth-jobs must not be in it.
set -e

add_user() {
	getent group "$2" >/dev/null || groupadd --system "$2"
	getent passwd "$1" >/dev/null || useradd --system --gid "$2" --no-create-home \
		--home-dir /nonexistent --shell /usr/sbin/nologin --comment Hearth "$1"
}
add_user hearth-master hearth
add_user hearth-jobs hearth-jobs
