#!/usr/bin/env bash
# debian.sh DIR OPTION... puts a Debian root file system in DIR, with these options of mmdebstrap. Needs root.
# On Debian, it uses the host's release and apt settings. Other hosts need the package debian-archive-keyring.
set -euo pipefail
shopt -s nullglob
root=$1
shift

. /etc/os-release
if [ "$ID" = debian ]; then
	exec mmdebstrap --quiet "$@" --aptopt='Dir::Etc::Parts "/etc/apt/apt.conf.d"' \
		"$VERSION_CODENAME" "$root" /etc/apt/sources.lis[t] /etc/apt/sources.list.d/debian.source[s]
fi
exec mmdebstrap --quiet "$@" bookworm "$root" \
	'deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian bookworm main'
