#!/bin/sh
# install-package.sh PACKAGE ALLOW_DOWNGRADE DRY_RUN installs a deb or an rpm, unless the host has it already. The last
# two arguments are true or false. It also compares the content, because two builds from a clone may share a version.
set -eu
package=$1 allow_downgrade=$2 dry_run=$3

current=false older=false
case $package in
*.deb)
	installed=$(dpkg-query -W -f '${Version}' hearth 2>/dev/null) || installed=
	offered=$(dpkg-deb -f "$package" Version)
	if dpkg --compare-versions "$offered" lt "$installed"; then
		older=true
	elif [ "$(dpkg-query -W -f '${db:Status-Status} ${Version}' hearth 2>/dev/null)" = "installed $offered" ]; then
		[ "$(dpkg-query --control-show hearth md5sums)" != "$(dpkg-deb -I "$package" md5sums)" ] || current=true
	fi
	set -- dpkg --install "$package"
	;;
*)
	installed=$(rpm -q --qf '%{VERSION}' hearth) || installed=0
	offered=$(rpm -qp --qf '%{VERSION}' "$package")
	if [ "$(rpm --eval "%{lua:print(rpm.vercmp('$offered', '$installed'))}")" = -1 ]; then
		older=true
	elif [ "$(rpm -q --qf '%{SHA256HEADER}' hearth)" = "$(rpm -qp --qf '%{SHA256HEADER}' "$package")" ]; then
		current=true
	fi
	set -- rpm --upgrade --replacepkgs --replacefiles --oldpackage "$package"
	;;
esac

if $older && ! $allow_downgrade; then
	echo "this host has Hearth $installed, and the package has the older $offered:" \
		"correct hearth_packages or, to roll back, set hearth_allow_downgrade=true" >&2
	exit 1
fi
if $current; then
	echo "hearth is current"
elif ! $dry_run; then
	"$@"
	find "$(dirname "$package")" -maxdepth 1 -type f -name 'hearth[_-]*' ! -path "$package" -delete
fi
