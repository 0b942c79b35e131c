# What the scripts of this directory share. They run at the root of the repository.
set -euo pipefail
export LC_ALL=C
umask 022

fail() {
  echo "$1" >&2
  exit 1
}

# Usage: need_clone WHAT. Without .git, git would fail, or answer for a repository further up.
need_clone() {
  [ -e .git ] ||
    fail "Cannot build the files of a release: git must tell $1, but this directory has no .git, as in a ZIP; use git clone"
}

version=$(sed -n 's/.*"version": "\(.*\)".*/\1/p' package.json)
if [ -z "${SOURCE_DATE_EPOCH:-}" ]; then
  need_clone 'the date of the commit'
  SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
fi
export SOURCE_DATE_EPOCH
bun=node_modules/.bin/bun
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

changelog_section() {
  awk -v version="$version" '/^## / { inside = $2 == version; next } inside' CHANGELOG.md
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
