#!/usr/bin/env bash
# Builds a deb and an rpm of each binary with nfpm, which Go fetches. The same binary gives the same bytes.
# Usage: packages.sh OUT BINARY...
. "$(dirname "$0")/common.sh"
mkdir -p "$1"
out=$(realpath "$1")
shift
revision=${REVISION:-1}
command -v go > /dev/null || fail 'Cannot build the packages: go is missing; see https://go.dev/doc/install'
# Later releases require Go 1.27.4.
CGO_ENABLED=0 GOBIN=$work go install github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0

# The npm package's command prints these, because this machine may be unable to run the binaries.
for shell in bash zsh fish; do "$bun" dist/program/main.js completion $shell > "$work/$shell"; done
"$bun" dist/program/main.js man | gzip -9n > "$work/kvraft.1.gz"
sed 's|/usr/local/bin/kvraft|/usr/bin/kvraft|' ops/systemd/kvraft.service > "$work/kvraft.service"
cat LICENSE THIRD-PARTY-NOTICES > "$work/copyright"
cat "$work/copyright" - > "$work/debian-copyright" << END

On Debian, /usr/share/common-licenses/LGPL-2 and LGPL-2.1 have the LGPL.
END
cat > "$work/changelog.yml" << END
- semver: $version-$revision
  date: $(date -u -d "@$SOURCE_DATE_EPOCH" +%FT%TZ)
  packager: The kvraft maintainers <>
  deb: {urgency: medium, distributions: [stable]}
  changes: [{note: Release $version. CHANGELOG.md in the source lists its changes.}]
END
cp ops/release/packages/* config/every-option.yml "$work"

for binary in "$@"; do
  architecture=$(architecture_of "$binary")
  cp "$binary" "$work/kvraft"
  for format in deb rpm; do
    (cd "$work" && VERSION=$version REVISION=$revision ARCHITECTURE=$architecture ./nfpm package -p $format -t "$out")
  done
done
