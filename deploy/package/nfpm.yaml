# The deb and rpm packages; see nfpm.goreleaser.com for the format. "make
# package" sets the variables, and SOURCE_DATE_EPOCH for all times.
name: hearth
arch: ${ARCH}
platform: linux
version: ${VERSION}
section: admin
priority: optional
maintainer: Hearth maintainers <hearthd@users.noreply.github.com>
vendor: Hearth
homepage: https://github.com/hearthd/hearth
license: Apache-2.0
description: |
  highly available cluster manager
  Hearth schedules applications and batch jobs on a cluster of workers. Its
  masters replicate their state with Raft and fail over automatically.

contents:
  - src: ${BINARY}
    dst: /usr/bin/hearth
    expand: true
    file_info: { mode: 0755 }
  - src: deploy/hearth-master.service
    dst: /usr/lib/systemd/system/hearth-master.service
    file_info: { mode: 0644 }
  - src: deploy/hearth-worker.service
    dst: /usr/lib/systemd/system/hearth-worker.service
    file_info: { mode: 0644 }
  - src: deploy/needrestart.conf
    dst: /etc/needrestart/conf.d/hearth.conf
    type: config|noreplace
    file_info: { mode: 0644 }

  # This directory also holds keys, so only root and the master may read it.
  - dst: /etc/hearth
    type: dir
    file_info: { mode: 0750, owner: root, group: hearth }
  - dst: /var/lib/hearth-master
    type: dir
    file_info: { mode: 0700, owner: hearth-master, group: hearth }
  - dst: /var/lib/hearth-worker
    type: dir
    file_info: { mode: 0700, owner: root, group: root }

  - src: ${GENERATED}/man/man1/*.gz
    dst: /usr/share/man/man1/
    expand: true
    file_info: { mode: 0644 }
  - src: ${GENERATED}/man/man5/*.gz
    dst: /usr/share/man/man5/
    expand: true
    file_info: { mode: 0644 }
  - src: ${GENERATED}/completions/hearth.bash
    dst: /usr/share/bash-completion/completions/hearth
    expand: true
    file_info: { mode: 0644 }
  - src: ${GENERATED}/completions/hearth.fish
    dst: /usr/share/fish/vendor_completions.d/hearth.fish
    expand: true
    file_info: { mode: 0644 }
  - src: ${GENERATED}/completions/_hearth
    dst: /usr/share/zsh/vendor-completions/_hearth
    expand: true
    packager: deb
    file_info: { mode: 0644 }
  - src: ${GENERATED}/completions/_hearth
    dst: /usr/share/zsh/site-functions/_hearth
    expand: true
    packager: rpm
    file_info: { mode: 0644 }

  # rpm removes only the directories that a package lists.
  - dst: /usr/share/doc/hearth
    type: dir
    file_info: { mode: 0755 }
  - dst: /usr/share/doc/hearth/examples
    type: dir
    file_info: { mode: 0755 }
  - src: LICENSE
    dst: /usr/share/doc/hearth/copyright
    file_info: { mode: 0644 }
  - src: ${GENERATED}/THIRD-PARTY-LICENSES
    dst: /usr/share/doc/hearth/THIRD-PARTY-LICENSES
    expand: true
    file_info: { mode: 0644 }
  - src: deploy/README.md
    dst: /usr/share/doc/hearth/README.md
    file_info: { mode: 0644 }
  - src: deploy/*.hcl
    dst: /usr/share/doc/hearth/examples/
    file_info: { mode: 0644 }
  - src: docs/reference/configuration.md
    dst: /usr/share/doc/hearth/configuration.md
    file_info: { mode: 0644 }

scripts:
  preinstall: deploy/package/preinstall.sh
  postinstall: deploy/package/postinstall.sh
  preremove: deploy/package/preremove.sh
  postremove: deploy/package/postremove.sh

deb:
  compression: xz
  predepends:
    - passwd

rpm:
  group: System Environment/Daemons
  compression: xz
  buildhost: reproducible

overrides:
  deb:
    recommends:
      - systemd
  rpm:
    depends:
      - shadow-utils
