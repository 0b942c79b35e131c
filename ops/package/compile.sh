#!/bin/sh
# Usage: compile.sh BUN VERSION COMMIT FILE FLAG... Compiles the binary FILE, as the Makefile asks.
bun=$1 version=$2 commit=$3 file=$4
shift 4
echo "Compiling $file"
# Source maps have a hash in their name, so those of earlier builds would pile up.
rm -f "$(dirname "$file")"/*.js.map

# The binary keeps class and function names (--minify alone would not), and reads no .env and no bunfig.toml of the directory
# that it runs in. With --splitting, it loads only the code of its command. The remarks are shown only after a failure.
remarks=$($bun build --compile "$@" --minify-whitespace --minify-syntax --format=esm --splitting \
  --no-compile-autoload-dotenv --no-compile-autoload-bunfig \
  --define process.env.NODE_ENV='"production"' --define KVRAFT_VERSION="\"$version\"" \
  --define KVRAFT_COMMIT="\"$commit\"" --outfile "$file" src/main.ts 2>&1)
status=$?
[ $status -ne 0 ] || exit 0
printf '%s\n' "$remarks" >&2
[ $status -ne 137 ] ||
  echo "Cannot build $file: the compiler was killed, probably for lack of memory; it needs about 400 MB" >&2
exit 1
