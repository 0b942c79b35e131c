# Functions for the scripts of this directory. The argument of least_bun and find_bun is the absolute path of the package.

# Bun would end with "Illegal instruction". The argument begins the message.
check_processor() {
  case $(sed -n '/^flags/{p;q;}' /proc/cpuinfo 2> /dev/null) in
    '' | *sse4_2*) ;;
    *) echo "$1: the processor lacks SSE4.2; give a virtual machine the CPU type host or x86-64-v2" >&2 && return 1 ;;
  esac
}

least_bun() {
  sed -n 's/.*"bun": ">=\([0-9.]*\)".*/\1/p' "$1/package.json"
}

# Prints the path of a Bun that starts and is new enough: the one that came with the package, or else that of the PATH.
find_bun() (
  least=$(least_bun "$1")
  directory=$1/
  while [ -n "$directory" ]; do
    directory=${directory%/*}
    # If the package "bun" is installed too, its script has moved the program out of @oven.
    for bun in "$directory"/node_modules/@oven/bun-*/bin/bun "$directory/node_modules/bun/bin/bun.exe"; do
      if [ -x "$bun" ] && is_at_least "$bun" "$least"; then echo "$bun" && exit; fi
    done
  done
  bun=$(command -v bun) && is_at_least "$bun" "$least" && echo "$bun"
)

is_at_least() (
  version=$("$1" --version 2> /dev/null < /dev/null) || exit
  IFS=.
  set -- ${version%%[!0-9.]*} $2
  [ $# = 6 ] && [ $((($1 - $4) * 1000000 + ($2 - $5) * 1000 + $3 - $6)) -ge 0 ]
)
