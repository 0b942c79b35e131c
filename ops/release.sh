#!/usr/bin/env bash
# Makes the archives of a release in dist/release. Run it as `make release`; CONTRIBUTING.md explains the variables.
# An archive is made only for a target whose binary has run as a server on this machine, directly or under QEMU.
set -euo pipefail
export LC_ALL=C

version=$1
out=dist/release
port=${PORT:-15001}
seconds=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}
work=$(mktemp -d)
server=''
trap '[ -z "$server" ] || kill -9 "$server" 2> /dev/null || true; rm -rf "$work"' EXIT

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

# Starts a server, runs one command against it, and stops the server. Emulation is slow, so the disk gets more time.
ask_new_server() {
  local binary=$1 attempt
  shift
  KVRAFT_ME=0 KVRAFT_DATADIR=$work/data KVRAFT_SERVERS="[{ip: 127.0.0.1, port: $port}]" KVRAFT_LOGLEVEL=error \
    KVRAFT_TIMINGS_DISKSTALL=2m "${runner[@]}" "$binary" server &
  server=$!
  for ((attempt = 1; ; attempt++)); do
    sleep 1
    kill -0 "$server" 2> /dev/null || { echo "Cannot release $binary: its server has ended" >&2 && exit 1; }
    if "${runner[@]}" "$binary" -e "127.0.0.1:$port" --timeout 30s "$@" > "$work/answer" 2>&1; then break; fi
    ((attempt < 20)) || { cat "$work/answer" >&2 && exit 1; }
  done
  kill "$server"
  wait "$server"
  server=''
}

# The archive holds no time, owner, mode or order that depends on the machine.
pack() {
  local name=kvraft-$version-$1
  mkdir "$work/$name"
  git ls-files -z LICENSE '*README*.md' CHANGELOG.md CONTRIBUTING.md SECURITY.md ORIGINAL-DESIGN.md config docs ops ':!src' ':!test' | xargs -0 cp --parents -t "$work/$name"
  cp "dist/targets/$1/kvraft" THIRD-PARTY-NOTICES "$work/$name"
  ln -s kvraft "$work/$name/etcd"
  tar -C "$work" --format=ustar --sort=name --mtime="@$seconds" --owner=0 --group=0 --numeric-owner \
    --mode='a-s,u=rwX,go=rX' -c "$name" | gzip -n > "$out/$name.tar.gz"
}

report() { printf '%-17s %s\n' "$1" "$2" | tee -a "$out/TARGETS.txt"; }

rm -rf "$out"
mkdir -p "$out"
for target in linux-x64 linux-arm64 linux-x64-musl linux-arm64-musl; do
  if [[ ,${TARGETS:-$target}, != *,$target,* ]]; then
    report "$target" "no archive: not in TARGETS"
  elif ! find_runner "$target"; then
    report "$target" "no archive: a start needs $lacks"
  else
    make --silent "dist/targets/$target/kvraft"
    rm -rf "$work/data"
    ask_new_server "dist/targets/$target/kvraft" put target "$target"
    ask_new_server "dist/targets/$target/kvraft" get target
    grep -qx "$target" "$work/answer" || { echo "Cannot release $target: get printed $(< "$work/answer")" >&2 && exit 1; }
    pack "$target"
    report "$target" "a server kept a key over a restart, with $(basename "${runner[0]:-no emulator}")"
  fi
done
report macOS "no archive: never started, and its fsync does not flush the disk's cache"
report "Windows, FreeBSD" "no archive: never started"

cp ops/install.sh "$out"
cd "$out"
compgen -G '*.tar.gz' > /dev/null || { echo "Cannot make a release: no target has an archive" >&2 && exit 1; }
sha256sum -- *.tar.gz install.sh > SHA256SUMS
echo "The release is in $out. Publish this checksum with it: $(sha256sum SHA256SUMS)"
