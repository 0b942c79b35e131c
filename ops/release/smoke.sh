#!/bin/sh
# Checks that a binary works on this machine, Linux or macOS. A release has an archive only for a binary that has passed.
# Usage: smoke.sh [EMULATOR...] BINARY. The servers listen on loopback, on $PORT (15001) and on free ports of dev.
set -eu
port=${PORT:-15001}
work=$(mktemp -d)
server=''
trap '[ -z "$server" ] || kill -9 "$server" 2> /dev/null || true; rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM

fail() {
  cat "$work/log" >&2
  echo "The smoke test has failed: $1" >&2
  exit 1
}

# Emulation is slow, so the disk gets more time.
start_server() {
  KVRAFT_ME=0 KVRAFT_DATADIR=$work/data KVRAFT_SERVERS=127.0.0.1:$port KVRAFT_TIMINGS_DISKSTALL=2m "$@" server 2> "$work/log" &
  server=$!
  attempts=0
  until "$@" -e "127.0.0.1:$port" health --wait 10s > /dev/null 2>&1; do
    kill -0 "$server" 2> /dev/null || fail 'the server has ended'
    [ $((attempts += 1)) -lt 60 ] || fail 'the server does not become healthy'
  done
}

start_server "$@"
"$@" -e "127.0.0.1:$port" --timeout 2m put smoke kept > /dev/null || fail 'put was refused'
kill -9 "$server"
wait "$server" 2> /dev/null || true
start_server "$@"
[ "$("$@" -e "127.0.0.1:$port" --timeout 2m get smoke)" = kept ] || fail 'the key is lost after a restart'
"$@" -e "127.0.0.1:$port" --timeout 2m snapshot save "$work/backup.kvraft" > /dev/null 2>&1 || fail 'no backup can be saved'
kill "$server"
wait "$server" || fail 'the server has not stopped in order'
server=''

# dev starts the binary again, which fails below an emulator.
if [ $# = 1 ]; then
  printf 'put smoke replicated\nget smoke\n' |
    KVRAFT_TIMEOUT=2m "$1" dev --data-dir "$work/dev" > "$work/log" 2>&1 || fail 'dev has failed'
  grep -qx replicated "$work/log" || fail 'the cluster of dev has lost the key'
fi
echo "$("$@" version) has passed the smoke test"
