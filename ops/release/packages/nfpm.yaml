# The deb and the rpm. packages.sh gathers the files. There is no link named etcd, so Debian's etcd can stay installed.
name: kvraft
version: ${VERSION}
release: ${REVISION}
arch: ${ARCHITECTURE}
section: database
maintainer: The kvraft maintainers
# The runtime's JavaScriptCore is under the LGPL.
license: MIT AND LGPL-2.1-or-later
changelog: changelog.yml
description: |-
  Replicated key-value database
  kvraft is a consistent, highly available key-value database in one binary.
  It has its own client and command line, and also serves the API of etcd.
contents:
  - {src: kvraft, dst: /usr/bin/kvraft, file_info: {mode: 0755}}
  - {src: kvraft.service, dst: /usr/lib/systemd/system/kvraft.service, file_info: {mode: 0644}}
  - {src: kvraft.1.gz, dst: /usr/share/man/man1/kvraft.1.gz, file_info: {mode: 0644}, packager: deb}
  - {src: kvraft.1.gz, dst: /usr/share/man/man1/kvraft.1.gz, type: doc, file_info: {mode: 0644}, packager: rpm}
  - {src: bash, dst: /usr/share/bash-completion/completions/kvraft, file_info: {mode: 0644}}
  - {src: fish, dst: /usr/share/fish/vendor_completions.d/kvraft.fish, file_info: {mode: 0644}}
  - {src: zsh, dst: /usr/share/zsh/vendor-completions/_kvraft, file_info: {mode: 0644}, packager: deb}
  - {src: zsh, dst: /usr/share/zsh/site-functions/_kvraft, file_info: {mode: 0644}, packager: rpm}
  - {src: debian-copyright, dst: /usr/share/doc/kvraft/copyright, file_info: {mode: 0644}, packager: deb}
  - {src: copyright, dst: /usr/share/doc/kvraft/copyright, type: doc, file_info: {mode: 0644}, packager: rpm}
  - {src: every-option.yml, dst: /usr/share/doc/kvraft/every-option.yml, file_info: {mode: 0644}, packager: deb}
  - {src: every-option.yml, dst: /usr/share/doc/kvraft/every-option.yml, type: doc, file_info: {mode: 0644}, packager: rpm}
  - {src: lintian-overrides, dst: /usr/share/lintian/overrides/kvraft, file_info: {mode: 0644}, packager: deb}
  - {src: needrestart.conf, dst: /etc/needrestart/conf.d/kvraft.conf, type: config, file_info: {mode: 0644}, packager: deb}
  - {dst: /usr/share/doc/kvraft, type: dir, file_info: {mode: 0755}}
  - {dst: /etc/kvraft, type: dir, file_info: {mode: 0755}}
scripts:
  postinstall: postinstall.sh
  preremove: preremove.sh
  postremove: postremove.sh
overrides:
  deb:
    depends: [libc6 (>= 2.17), passwd]
  rpm:
    depends: [glibc >= 2.17, /usr/sbin/useradd]
rpm:
  group: Applications/Databases
  # The default is the name of the machine, which would make the package irreproducible.
  buildhost: localhost
