#!/bin/sh
# Builds what the npm package has beside the sources: dist/console, dist/notices, dist/library and dist/program. It needs npm or Bun, and no make.
# Usage: build.sh [console | notices | library | program | prepare]. Without a word it builds all. `prepare` is for package.json.
set -eu
# `npm pack` prints the name of the tarball there.
exec >&2
root=$(CDPATH='' cd -P "$(dirname "$0")/../.." && pwd)
. "$root/ops/package/find-bun.sh"

fail() {
  echo "Cannot build kvraft: $1"
  exit 1
}

is_global() {
  [ "${npm_config_global:-}" = true ] || [ "${npm_config_location:-}" = global ]
}

# Package managers also run `prepare` after they have installed the dependencies of a checkout, which needs no build.
installs_dependencies() {
  case ${npm_command:-install} in ci | install | uninstall | update) ;; *) return 1 ;; esac
  ! is_global || return 1
  case $(cd -P "${INIT_CWD:-.}" && pwd)/ in "$root"/*) ;; *) return 1 ;; esac
}

# Installs the development dependencies into the present directory. The flags overrule those of an npm that runs this script.
install_tools() {
  if command -v npm > /dev/null; then
    npm ci --prefix . --global=false --dry-run=false --include=dev --include=optional --ignore-scripts --no-audit --no-fund --loglevel=error
  else
    "${BUN:-bun}" install --frozen-lockfile --ignore-scripts --silent
  fi || fail 'its development dependencies cannot be installed; see the message above'
}

console() {
  "$bun" web/bundle.ts "$1"
}

notices() {
  "$bun" ops/package/notices.ts "$1"
  cp "$1/notices.txt" "$root/THIRD-PARTY-NOTICES"
}

library() {
  "$bun" node_modules/typescript/bin/tsc -p tsconfig.library.json --outDir "$1"
  "$bun" ops/package/prune.ts "$1"
  "$bun" ops/package/commonjs.ts "$1"
}

# As the binary is built (see compile.sh), but without the runtime.
program() {
  version=$(sed -n 's/.*"version": "\(.*\)".*/\1/p' package.json)
  commit=$([ -e "$root/.git" ] && git -C "$root" describe --always --dirty --abbrev=12 2> /dev/null || echo unknown)
  "$bun" build --target=bun --minify-whitespace --minify-syntax --format=esm --splitting \
    --define process.env.NODE_ENV='"production"' --define KVRAFT_VERSION="\"$version\"" \
    --define KVRAFT_COMMIT="\"$commit\"" --outdir "$1" src/main.ts > /dev/null
}

parts='console notices library program'
case ${1:-} in
  console | notices | library | program) parts=$1 ;;
  prepare)
    # npm passes -g on to the install that prepares its clone, and would end with a link to that deleted directory.
    [ -z "${_PACOTE_NO_PREPARE_:-}" ] || ! is_global ||
      fail 'npm cannot install it from git with -g; run npm pack in a clone, and give that file to npm install -g'
    if [ "${npm_config_ignore_scripts:-}" = true ] || installs_dependencies; then exit; fi
    ;;
  '') ;;
  *) fail "$1 is not console, notices, library, program or prepare" ;;
esac

check_processor 'Cannot build kvraft' || exit 1
{ mkdir -p "$root/dist" && built=$(mktemp -d "$root/dist/.new.XXXXXX"); } ||
  fail "$root cannot be written; run the command once as the owner of that directory"
copy=''
trap 'rm -rf "$built" "$copy"' EXIT
trap 'exit 1' HUP INT TERM
cd "$root"
# Without the tools, build in a copy, so that they do not stay in an installed package.
if [ ! -d node_modules/typescript ]; then
  copy=$(mktemp -d)
  cp -R package.json package-lock.json tsconfig.json tsconfig.library.json ops src web "$copy"
  ln -s "$root/dist" "$copy/dist"
  cd "$copy"
  install_tools
fi
bun=$(find_bun "$PWD") || fail "it needs Bun $(least_bun "$root") or later; install the dependencies without --omit=optional"
for part in $parts; do
  "$part" "$built/$part"
  # The first starts of several commands may build at once, and none may remove the files that another one runs.
  if [ $# -gt 0 ]; then rm -rf "$root/dist/$part"; fi
  [ -d "$root/dist/$part" ] || mv "$built/$part" "$root/dist"
done
