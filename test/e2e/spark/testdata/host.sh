#!/bin/sh
# Turns new mount and UTS namespaces into a machine on which the package is installed, prints
# "ready", and keeps the namespaces alive until stdin closes. All changes go to a tmpfs.
#
# usage: host.sh NAME SCRATCH BINARY REPOSITORY [SPARK_VERSION SPARK_HOME]...
set -eu
umask 022
for kind in mnt uts; do
	if [ "$(readlink /proc/$$/ns/$kind)" = "$(readlink /proc/$PPID/ns/$kind)" ]; then
		echo "$0 would change this machine: run it with unshare --mount --uts" >&2
		exit 1
	fi
done
name=$1 scratch=$2 binary=$3 repository=$4
shift 4

echo "$name" >/proc/sys/kernel/hostname
mount -t tmpfs "$name" "$scratch"
overlay() {
	mkdir -p "$scratch/upper$1" "$scratch/work$1"
	mount -t overlay overlay -o "lowerdir=$1,upperdir=$scratch/upper$1,workdir=$scratch/work$1" "$1"
}

# Bind mounts let every user reach files below a private directory.
overlay /opt
overlay /usr/bin
releases=
while [ $# != 0 ]; do
	mkdir -p "/opt/spark-$1"
	mount --bind "$2" "/opt/spark-$1"
	releases="$releases $1"
	shift 2
done
python=$(realpath -m "$repository/.cache/tools/python")
mkdir -p "$python" /opt/hearth-python
mount --bind "$python" /opt/hearth-python
spark=$(realpath -m "$repository/.cache/spark")
mkdir -p "$spark" /opt/hearth-spark
mount --bind "$spark" /opt/hearth-spark
rm -f /usr/bin/hearth
touch /usr/bin/hearth
mount --bind "$binary" /usr/bin/hearth

# Like Debian's installer, map the host's own name to a loopback address. There is no DNS server.
overlay /etc
rm -f /etc/hosts /etc/resolv.conf
printf '127.0.0.1 localhost\n::1 ip6-localhost\n127.0.1.1 %s\n' "$name" >/etc/hosts
echo 'nameserver 127.0.0.1' >/etc/resolv.conf

# The users and directories of deploy/package/nfpm.yaml.
preinstall=$(cat "$repository/deploy/package/preinstall.sh")
overlay /var
mount -t tmpfs -o mode=755 home /home
sh -c "$preinstall"
rm -rf /etc/hearth /var/lib/hearth-master /var/lib/hearth-worker /var/lib/hearth-work
install -d -m 750 -g hearth /etc/hearth
install -d -m 700 -o hearth-master -g hearth /var/lib/hearth-master
install -d -m 700 /var/lib/hearth-worker

# "hearth cluster install" must not find the machine's systemd.
[ ! -d /run/systemd ] || mount -t tmpfs none /run/systemd

mkdir -m 1777 "$scratch/tmp"
mount --rbind "$scratch/tmp" /tmp

# publish MOUNT PATH shows a directory at its own path again, and replaces the private directories above it.
publish() {
	parent=$2
	while parent=$(dirname "$parent") && [ "$parent" != / ]; do
		if [ -d "$parent" ] && [ -z "$(find "$parent" -maxdepth 0 -perm -o=x)" ]; then
			mount -t tmpfs -o mode=755 public "$parent"
		fi
	done
	mkdir -p "$2"
	mount --bind "$1" "$2"
}
# Virtual environments work only at their own path, and a class cache only if its jars are still at theirs.
publish /opt/hearth-python "$python"
publish /opt/hearth-spark "$spark"
# Both paths of a jar must resolve to one, or Derby's sealed packages reject the classes that are not in the cache.
for release in $releases; do
	[ "$(stat -c %d:%i "$spark/$release/pyspark" 2>&1)" = "$(stat -c %d:%i "/opt/spark-$release")" ] || continue
	mount -t tmpfs -o mode=755 links "$spark/$release"
	ln -s "/opt/hearth-spark/$release"/* "$spark/$release"
	ln -sfn "/opt/spark-$release" "$spark/$release/pyspark"
done

echo ready
exec cat
