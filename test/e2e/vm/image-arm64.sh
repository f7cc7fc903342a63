#!/usr/bin/env bash
# image-arm64.sh DIR puts Debian's arm64 kernel and a root file system with BusyBox in DIR: kernel and root.cpio.
# It only unpacks packages, so it needs no emulator. Needs root.
set -euo pipefail
out=$1
root=$(mktemp -d)
trap 'rm -rf --one-file-system "$root"' EXIT
chmod 755 "$root"

# A worker needs getent, from libc-bin, which BusyBox lacks.
"$(dirname "$0")/debian.sh" "$root" --variant=extract --architectures=arm64 \
	--include=busybox-static,libc-bin,linux-image-cloud-arm64

mkdir -p "$out"
cp "$root"/boot/vmlinuz-* "$out/kernel"
cd "$root"
rm -rf boot lib/modules usr/lib/modules usr/share var/cache var/lib/apt
find . | cpio --quiet --create --format=newc >"$out/root.cpio"
