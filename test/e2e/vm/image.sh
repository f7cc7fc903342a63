#!/usr/bin/env bash
# image.sh DIR builds a minimal Debian image with systemd in DIR: kernel, initrd and root.ext4.
# Needs root.
set -euo pipefail
out=$1
root=$(mktemp -d)
trap 'rm -rf --one-file-system "$root"' EXIT
chmod 755 "$root"

"$(dirname "$0")/debian.sh" "$root" --variant=essential --architectures=amd64 \
	--include=systemd-sysv,udev,dbus,passwd,procps,python3-minimal,needrestart,nfs-kernel-server,linux-image-cloud-amd64
# Only the test that needs NFS starts it.
rm -f "$root"/etc/systemd/system/*.wants/{nfs-,rpcbind}*

# Run the script on the second disk, write its output to the second serial port, and power off.
cat >"$root/etc/systemd/system/payload.service" <<'UNIT'
[Unit]
SuccessAction=poweroff-force
FailureAction=poweroff-force

[Service]
ExecStart=/bin/sh -c 'mount /dev/vdb /mnt && cd /mnt && sh ./main; echo "exit status $$?"'
StandardOutput=tty
TTYPath=/dev/ttyS1
UNIT
ln -s ../payload.service "$root/etc/systemd/system/multi-user.target.wants/"
echo vm >"$root/etc/hostname"

mkdir -p "$out"
cp "$root"/boot/vmlinuz-* "$out/kernel"
cp "$root"/boot/initrd.img-* "$out/initrd"
rm -f "$out/root.ext4"
mkfs.ext4 -q -d "$root" "$out/root.ext4" 3G
