#!/bin/sh
# Installs kvraft from a release, after it has verified the archive.
set -eu

usage='Usage: install.sh [--prefix DIR] [--sha256 SUM] RELEASE

RELEASE is the https address or the directory that has the archives and SHA256SUMS, or one of these archives.
  --prefix DIR  install DIR/bin/kvraft, and on Linux the systemd unit below DIR/lib (default: /usr/local)
  --sha256 SUM     the checksum of the file SHA256SUMS, or of the given archive, from a source that you trust'

fail() {
  echo "Cannot install kvraft: $1" >&2
  exit "${2:-1}"
}

fetch() {
  case $release in
    https://*) curl --fail --silent --show-error --location --proto '=https' --output "$work/$1" "$release/$1" ;;
    *://*) fail "$release is no https address and no directory" 2 ;;
    *) cp "$release/$1" "$work/$1" ;;
  esac || fail "$release/$1 cannot be read"
}

sum_of() {
  # Older versions of macOS lack sha256sum.
  if command -v sha256sum > /dev/null; then sha256sum; else shasum -a 256; fi < "$work/$1" | cut -d ' ' -f 1
}

verify() {
  found=$(sum_of "$1")
  [ "$found" = "$2" ] || fail "the checksum of $1 is $found, wanted $2; nothing was installed"
}

target_of_machine() {
  processor=$(uname -m | sed 's/x86_64/x64/; s/aarch64/arm64/')
  if ldd --version 2>&1 | grep -q musl; then processor=$processor-musl; fi
  echo "$(uname -s | tr '[:upper:]' '[:lower:]')-$processor"
}

has_sums() {
  case $release in *://*) ;; *) [ -e "$release/SHA256SUMS" ] ;; esac
}

# Sets `archive`, and fetches it. Checks it against the trusted checksum, and against SHA256SUMS.
fetch_archive() {
  target=$(target_of_machine)
  archive=''
  case $release in
    *.tar.gz | *.tgz)
      archive=${release##*/}
      case $release in */*) release=${release%/*} ;; *) release=. ;; esac
      fetch "$archive"
      sum=$(sum_of "$archive")
      [ "$sum" != "$trusted_sum" ] || return 0
      if ! has_sums; then
        [ -z "$trusted_sum" ] || verify "$archive" "$trusted_sum"
        echo "$archive is not verified: no SHA256SUMS lies beside it, and --sha256 is not given" >&2
        return
      fi
      ;;
  esac
  fetch SHA256SUMS
  [ -z "$trusted_sum" ] || verify SHA256SUMS "$trusted_sum"
  if [ -n "$archive" ]; then
    # A browser may have renamed the archive.
    grep -q "^$sum  " "$work/SHA256SUMS" || fail "the checksum of $archive is not in $release/SHA256SUMS; nothing was installed"
    return
  fi
  line=$(grep -E -m 1 "^[0-9a-f]{64}  kvraft-[0-9A-Za-z.-]+-$target\.tar\.gz\$" "$work/SHA256SUMS") ||
    fail "the release has no archive for $target; see its TARGETS.txt"
  archive=${line##* }
  fetch "$archive"
  verify "$archive" "${line%% *}"
}

install_unit() {
  tar -xzOf "$work/$archive" "$top/ops/systemd/kvraft.service" > "$work/unit" || fail "$archive has no systemd unit"
  mkdir -p "$prefix/lib/systemd/system" || fail "$prefix/lib cannot be written; use sudo, or --prefix ~/.local"
  sed "s|/usr/local/bin/kvraft|\"$prefix/bin/kvraft\"|" "$work/unit" > "$prefix/lib/systemd/system/kvraft.service"
}

main() {
  prefix=/usr/local release='' trusted_sum=''
  while [ $# -gt 0 ]; do
    case $1 in
      --prefix | --sha256)
        [ -n "${2:-}" ] || fail "$1 needs a value" 2
        if [ "$1" = --prefix ]; then prefix=$2; else trusted_sum=$2; fi
        shift
        ;;
      -h | --help) echo "$usage" && exit ;;
      -*) fail "$1 is no flag; see install.sh --help" 2 ;;
      *) release=${1%/} ;;
    esac
    shift
  done
  [ -n "$release" ] || { echo "$usage" >&2 && exit 2; }
  trusted_sum=$(echo "$trusted_sum" | tr 'A-F' 'a-f')
  # systemd needs an absolute path, and gives some characters a meaning of their own.
  case $prefix in /*) ;; *) prefix=$PWD/$prefix ;; esac
  case $prefix in *[\"\'\\\$%\&\|]*) fail "the prefix $prefix has one of \" ' \\ \$ % & |; choose another directory" 2 ;; esac
  case $(sed -n '/^flags/{p;q;}' /proc/cpuinfo 2> /dev/null) in
    '' | *sse4_2*) ;;
    *) fail 'the processor lacks SSE4.2; give a virtual machine the CPU type host or x86-64-v2' ;;
  esac
  # The user kvraft must be able to reach the binary.
  umask 022

  work=$(mktemp -d)
  new=$prefix/bin/.kvraft.$$
  trap 'rm -rf "$work" "$new"' EXIT
  trap 'exit 1' HUP INT TERM

  fetch_archive
  tar -tzf "$work/$archive" > "$work/names" || fail "$archive cannot be unpacked"
  top=$(sed -n '1s|/.*||p' "$work/names")
  case $top in
    kvraft-*-"$target") ;;
    kvraft-*) fail "$archive holds $top, and this machine needs $target" ;;
    package) fail "$archive is the package for npm; install it with npm install -g" ;;
    *) fail "$archive is no archive of a release" ;;
  esac

  # The rename replaces the binary in one step, also while a server runs it.
  { mkdir -p "$prefix/bin" && touch "$new"; } || fail "$prefix/bin cannot be written; use sudo, or --prefix ~/.local"
  tar -xzOf "$work/$archive" "$top/kvraft" > "$new" || fail "$archive cannot be unpacked"
  chmod 755 "$new"
  version=$("$new" version) || fail "the binary does not start on this machine (Alpine needs: apk add libstdc++)"
  case $target in linux-*) install_unit ;; esac
  mv -f "$new" "$prefix/bin/kvraft"
  echo "Installed $version as $prefix/bin/kvraft"
}

# Nothing runs before this line, so half a download of this script does nothing.
main "$@"
