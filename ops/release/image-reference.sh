#!/usr/bin/env bash
# Prints NAME:VERSION@DIGEST, which the image of a release has after image.yml has pushed it.
# Usage: image-reference.sh DIRECTORY. It reads GITHUB_REPOSITORY.
. "$(dirname "$0")/common.sh"
digest=$(tar -xOf "$1/kvraft-$version-image.tar" index.json | grep -oE 'sha256:[0-9a-f]{64}')
echo "ghcr.io/${GITHUB_REPOSITORY,,}:$version@$digest"
