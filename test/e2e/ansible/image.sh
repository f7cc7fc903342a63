#!/usr/bin/env bash
# image.sh DIR builds the root file system of a bare Debian host in DIR. It has systemd, sshd and sudo, but neither
# Java nor Python. The tests have no internet, so apt's only source is a repository in /srv/mirror. Needs root.
set -euo pipefail
out=$1
mkdir -p "$(dirname "$out")"
root=$(mktemp -d "$out.XXXXXX")
trap 'rm -rf --one-file-system "$root"' EXIT
chmod 755 "$root"

# shellcheck disable=SC2016 # mmdebstrap's shell expands the hook
"$(dirname "$0")/../vm/debian.sh" "$root" --variant=apt \
	--include=systemd-sysv,dbus,openssh-server,sudo,iproute2 \
	--customize-hook='mkdir -p "$1/srv/mirror/partial" && APT_CONFIG=$MMDEBSTRAP_APT_CONFIG \
		apt-get install -qq --download-only -o Dir::Cache::Archives="$1/srv/mirror" \
		openjdk-17-jre-headless python3 python3-apt python3-venv procps'

cd "$root/srv/mirror"
rm -r partial lock
for deb in *.deb; do
	name=${deb//%/-} # apt would decode the escape for an epoch's colon
	[ "$name" = "$deb" ] || mv "$deb" "$name"
	dpkg-deb --field "$name"
	printf 'Filename: ./%s\nSize: %s\nSHA256: %s\n\n' "$name" "$(stat -c %s "$name")" "$(sha256sum <"$name" | cut -c -64)"
done >Packages

cd "$root"
rm -f etc/apt/sources.list.d/* etc/apt/apt.conf.d/99mmdebstrap etc/hostname etc/resolv.conf
echo 'deb [trusted=yes] file:/srv/mirror ./' >etc/apt/sources.list
echo 'APT::Install-Recommends "false";' >etc/apt/apt.conf.d/minimal
# Each host gets its own ID when it boots.
: >etc/machine-id
chroot . useradd --create-home --shell /bin/bash admin
echo 'admin ALL=(ALL) NOPASSWD: ALL' >etc/sudoers.d/admin

rm -rf --one-file-system "$out"
mv -T "$root" "$out"
