#!/usr/bin/env bash
# Prints the notes of a release: how to install it, its section of the changelog, and its targets.
# Usage: notes.sh DIRECTORY. It reads GITHUB_SERVER_URL, GITHUB_REPOSITORY, and PRIVATE, which is true in a private repository.
. "$(dirname "$0")/common.sh"
[ $# = 1 ] || fail 'Usage: notes.sh DIRECTORY'
repository=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY
downloads=$repository/releases/download/v$version
sources=$repository/blob/v$version
sum=$(sha256sum < "$1/SHA256SUMS" | cut -d' ' -f1)
image=$(ops/release/image-reference.sh "$1")
targets=$(< "$1/TARGETS.txt")
# A relative link would lead below the page of the release.
changes=$(changelog_section | sed -E "s|\]\(#|](CHANGELOG.md#|g; s|\]\(([^):]+)\)|]($sources/\1)|g")

flags="--prefix ~/.local --sha256 $sum"
if [ "${PRIVATE:-}" = true ]; then
  # curl gets no file of a private repository without a login.
  install="gh release download v$version -R $GITHUB_REPOSITORY -D kvraft-$version --clobber -p install.sh -p SHA256SUMS -p '*.tar.gz'"
  install+=" && sh kvraft-$version/install.sh $flags kvraft-$version"
else
  install="curl -fsSL $downloads/install.sh | sh -s -- $flags $downloads"
fi

cat << END
## Install

\`\`\`sh
$install
export PATH=~/.local/bin:\$PATH
\`\`\`

This needs no root. [Install and deploy]($sources/docs/deployment.md) covers systemd, the packages and Kubernetes. The image is \`$image\`.

## Changes
$changes

## Targets

The files are built from the commit $(git rev-parse HEAD).

\`\`\`text
$targets
\`\`\`
END
