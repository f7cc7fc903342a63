#!/usr/bin/env bash
# Builds a reproducible tarball whose top directory is laid out like /usr/local or ~/.local.
# "make -C deploy package" runs it, and sets SOURCE_DATE_EPOCH.
set -euo pipefail

tarball=${3:?usage: $0 BINARY GENERATED TARBALL} binary=$1 generated=$2
name=$(basename "$tarball" .tar.gz)
top=$generated/$name

install -D "$binary" "$top/bin/hearth"
install -Dm 644 "$generated/completions/hearth.bash" "$top/share/bash-completion/completions/hearth"
install -Dm 644 -t "$top/share/fish/vendor_completions.d" "$generated/completions/hearth.fish"
install -Dm 644 -t "$top/share/zsh/site-functions" "$generated/completions/_hearth"
install -Dm 644 -t "$top/share/doc/hearth" LICENSE "$generated/THIRD-PARTY-LICENSES" CHANGELOG.md docs/reference/configuration.md
install -Dm 644 -t "$top/share/hearth" deploy/*.hcl deploy/*.service deploy/needrestart.conf
cp -r "$generated/man" "$top/share"

# Without entries for directories, extraction leaves the modes and symbolic links of existing ones alone.
(cd "$generated" && find "$name" -type f | LC_ALL=C sort |
	tar -c --format=gnu --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner --mode=u+w,go=rX -T -) |
	gzip -n >"$tarball"
