#!/bin/sh
# Usage: install-built.sh PREFIX DESTDIR. Installs dist/kvraft and the systemd unit, for `make install`.
# Never strip the binary: that removes the program and leaves only its runtime.
set -e
case "$1" in /*) ;; *) echo 'Cannot install kvraft: PREFIX must be an absolute path' >&2; exit 2 ;; esac
root=$2$1
umask 022
mkdir -p "$root/bin" "$root/lib/systemd/system"
# Copy and rename, so that a command that starts meanwhile finds a whole binary.
install -m 755 dist/kvraft "$root/bin/.kvraft.new"
mv -f "$root/bin/.kvraft.new" "$root/bin/kvraft"
sed "s|/usr/local/bin/kvraft|\"$1/bin/kvraft\"|" ops/systemd/kvraft.service > "$root/lib/systemd/system/kvraft.service"
echo "Installed $(dist/kvraft version)"
