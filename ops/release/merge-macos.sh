#!/usr/bin/env bash
# Replaces a release's archives for macOS by those that have passed the smoke test on a Mac, and removes the others.
# Usage: merge-macos.sh RELEASE PASSED. Both are directories, and PASSED may be missing.
. "$(dirname "$0")/common.sh"
[ $# = 2 ] || fail 'Usage: merge-macos.sh RELEASE PASSED'
passed=$(realpath -m "$2")
cd "$1" || exit

for target in darwin-arm64 darwin-x64; do
  archive=kvraft-$version-$target.tar.gz
  if [ -e "$passed/$archive" ]; then
    cp "$passed/$archive" .
    sed -i "s/.*  $archive\$/$(sha256sum "$archive")/" SHA256SUMS
    sed -i "/^$target /s/not started/passed the smoke test on macOS/" TARGETS.txt
  else
    rm -f "$archive"
    sed -i "/  $archive\$/d" SHA256SUMS
    sed -i "/^$target /s/for the commands.*/no archive: it has not passed the smoke test/" TARGETS.txt
  fi
done
sha256sum --check --quiet SHA256SUMS
