#!/usr/bin/env bash
# Makes all files of a release in dist/release. Run it as `make release`; README.md here explains the variables.
# A Linux target is released only if its binary has passed the smoke test on this machine, directly or under QEMU.
. "$(dirname "$0")/common.sh"
need_clone 'which files belong into an archive'
out=dist/release
# Ctrl-C does not reach the smoke test below `timeout`, so bash would go on.
trap 'exit 130' INT

# Sets `runner` to the words that run a binary of the target. Fails if this machine cannot run the target.
find_runner() {
  local processor=x86_64 library=gnu own_library=gnu root
  [[ $1 != *arm64* ]] || processor=aarch64
  [[ $1 != *musl ]] || library=musl
  [[ $(ldd --version 2>&1) != *musl* ]] || own_library=musl
  runner=()
  [ "$(uname -sm) $own_library" != "Linux $processor $library" ] || return 0
  for root in {"${ROOTS:-/usr}",/usr}"/$processor-linux-$library"; do
    if [ "$(uname -m)" = "$processor" ] && [ -x "$root/lib/ld-musl-$processor.so.1" ]; then
      runner=("$root/lib/ld-musl-$processor.so.1" --library-path "$root/lib")
      return 0
    fi
    runner=("qemu-$processor" -L "$root" -E "LD_LIBRARY_PATH=$root/lib")
    if [ -d "$root/lib" ] && command -v "qemu-$processor" > /dev/null; then return 0; fi
  done
  lacks="the libraries in \$ROOTS/$processor-linux-$library/lib, and on another processor qemu-$processor"
  return 1
}

pack() {
  local name=kvraft-$version-$1
  mkdir "$work/$name"
  git ls-files -z LICENSE '*README*.md' CHANGELOG.md CONTRIBUTING.md SECURITY.md config docs ops ':!src' ':!test' |
    xargs -0 cp --parents -t "$work/$name"
  cp "dist/targets/$1/kvraft" THIRD-PARTY-NOTICES "$work/$name"
  ln -s kvraft "$work/$name/etcd"
  reproducible_tar -C "$work" "$name" | gzip -n > "$out/$name.tar.gz"
  rm -r "${work:?}/$name"
}

report() { printf '%-17s %s\n' "$1" "$2" | tee -a "$out/TARGETS.txt"; }

# Usage: leave_out TARGET REASON. The image and the packages are made of the targets for glibc, so these must not fail.
leave_out() {
  [[ $1 = *musl || $1 = darwin-* ]] || fail "Cannot make a release for $1: $2; to leave it out, name the other targets in TARGETS"
  report "$1" "no archive: $2"
}

rm -rf "$out"
mkdir -p "$out"
glibc_binaries=()
for target in linux-x64 linux-arm64 linux-x64-musl linux-arm64-musl darwin-arm64 darwin-x64; do
  binary=dist/targets/$target/kvraft
  if [[ ,${TARGETS:-$target}, != *,$target,* ]]; then
    report "$target" "no archive: not in TARGETS"
  elif [[ $target = linux-* ]] && ! find_runner "$target"; then
    report "$target" "no archive: a start needs $lacks"
  elif ! make --silent "$binary"; then
    leave_out "$target" "the build has failed"
  elif [[ $target = darwin-* ]]; then
    # The release workflow repairs the code signature on macOS, and removes an archive that fails the smoke test there.
    pack "$target"
    report "$target" "for the commands and dev; not started"
  elif ! timeout --kill-after 10s 15m ops/release/smoke.sh "${runner[@]}" "$binary" < /dev/null; then
    leave_out "$target" "it has not passed the smoke test"
  else
    pack "$target"
    report "$target" "passed the smoke test, with $(basename "${runner[0]:-no emulator}")"
    [[ $target = *musl ]] || glibc_binaries+=("$binary")
  fi
done
report "Windows, FreeBSD" "no archive: never started"
compgen -G "$out/*.tar.gz" > /dev/null || fail "Cannot make a release: no target has an archive; see $out/TARGETS.txt"

if ((${#glibc_binaries[@]} > 0)); then
  ops/release/image.sh "$out" "${glibc_binaries[@]}"
  ops/release/packages.sh "$out" "${glibc_binaries[@]}"
fi
ops/release/chart.sh "$out"
"$bun" ops/release/sbom.ts > "$out/kvraft-$version.cdx.json"
# The sdist stays in dist/python, because its name would pass for that of an archive.
cp ops/install.sh "dist/kvraft-client-$version.tgz" "dist/python/kvraft-$version-py3-none-any.whl" "$out"
cd "$out"
sha256sum -- kvraft* install.sh > SHA256SUMS
echo "The release is in $out. Publish this checksum with it: $(sha256sum SHA256SUMS)"
