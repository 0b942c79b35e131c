#!/usr/bin/env bash
# Copies an archive for macOS into a directory, with a valid code signature and its SHA256SUMS.
# Usage: sign-macos.sh ARCHIVE DIRECTORY. It runs on macOS, and needs GNU tar as gtar.
. "$(dirname "$0")/common.sh"
[ $# = 2 ] || fail 'Usage: sign-macos.sh ARCHIVE DIRECTORY'
tar() { gtar "$@"; }
name=$(basename "$1" .tar.gz)
binary=$work/$name/kvraft

tar -C "$work" -xzf "$1"
mkdir -p "$2"
if codesign --verify --strict "$binary"; then
  cp "$1" "$2"
else
  # An ad hoc signature needs no certificate. Without the hardened runtime, the JIT needs no entitlement.
  codesign --force --sign - "$binary"
  codesign --verify --strict "$binary" || fail "Cannot release $name: its new code signature is invalid, too"
  reproducible_tar -C "$work" "$name" | gzip -n > "$2/$name.tar.gz"
fi
cd "$2"
shasum -a 256 "$name.tar.gz" > SHA256SUMS
