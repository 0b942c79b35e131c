#!/bin/bash
# Runs in the guest. Each line on the second serial port is a script in base64. The answer is its status and its output.
exec <> /dev/ttyS1 >&0
stty raw -echo 115200
stty -F /dev/ttyS2 raw 115200
mount -o ro /dev/vdb /opt
export HOME=/root PATH=/usr/local/bin:/opt:/usr/sbin:/usr/bin ETCDCTL_DIAL_TIMEOUT=5m ETCDCTL_COMMAND_TIMEOUT=5m
echo 0
while read -r script; do
  base64 -d <<< "$script" > /run/script
  timeout 30m bash -e -o pipefail /run/script < /dev/null > /run/output 2>&1
  status=$?
  [ $status = 0 ] || journalctl --lines 40 --output cat >> /run/output
  echo "$status $(base64 -w 0 /run/output)"
  rm /run/output
done
