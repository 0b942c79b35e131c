# What the scripts of this directory share. They run at the root of the repository.
set -euo pipefail
export LC_ALL=C
umask 022

version=$(sed -n 's/.*"version": "\(.*\)".*/\1/p' package.json)
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}
export SOURCE_DATE_EPOCH
bun=node_modules/.bin/bun
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

fail() {
  echo "$1" >&2
  exit 1
}

# As tar -c, but with no time, owner, mode or order that depends on the machine.
reproducible_tar() {
  tar --format=ustar --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner \
    --mode='a-s,u=rwX,go=rX' -c "$@"
}

# Prints the architecture of a Linux binary for glibc, as Debian and OCI name it. It is read from the binary's loader, so
# that no artifact can carry the name of another architecture.
architecture_of() {
  case $(head -c 4096 "$1" | tr -d '\0') in
    */ld-linux-x86-64.so.2*) echo amd64 ;;
    */ld-linux-aarch64.so.1*) echo arm64 ;;
    *) fail "Cannot package $1: it is no Linux binary for glibc on x64 or arm64; use the target linux-x64 or linux-arm64" ;;
  esac
}
