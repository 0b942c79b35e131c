#!/usr/bin/env bash
# Builds a deb and an rpm of each binary with nfpm, which Go fetches. The same binary gives the same bytes.
# Usage: packages.sh OUT BINARY...
. "$(dirname "$0")/common.sh"
mkdir -p "$1"
out=$(realpath "$1")
shift
command -v go > /dev/null || fail 'Cannot build the packages: go is missing; see https://go.dev/doc/install'
CGO_ENABLED=0 GOBIN=$work go install github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.45.2

# The npm package's command prints these, because this machine may be unable to run the binaries.
for shell in bash zsh fish; do "$bun" dist/program/main.js completion $shell > "$work/$shell"; done
"$bun" dist/program/main.js man | gzip -n > "$work/kvraft.1.gz"
sed 's|/usr/local/bin/kvraft|/usr/bin/kvraft|' ops/systemd/kvraft.service > "$work/kvraft.service"
cat LICENSE THIRD-PARTY-NOTICES > "$work/copyright"
cp ops/release/packages/* config/every-option.yml "$work"

for binary in "$@"; do
  architecture=$(architecture_of "$binary")
  cp "$binary" "$work/kvraft"
  for format in deb rpm; do
    (cd "$work" && VERSION=$version REVISION=${REVISION:-1} ARCHITECTURE=$architecture ./nfpm package -p $format -t "$out")
  done
done
