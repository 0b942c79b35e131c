#!/bin/sh
# Starts and restarts no server: unattended upgrades could stop a majority of the members at once.
set -e
getent group kvraft > /dev/null || groupadd --system kvraft
getent passwd kvraft > /dev/null ||
  useradd --system --gid kvraft --home-dir /var/lib/kvraft --no-create-home --shell /usr/sbin/nologin kvraft
# The package does not own this directory, so that no removal can touch the data.
[ -e /var/lib/kvraft ] || install -d -o kvraft -g kvraft -m 700 /var/lib/kvraft

if [ -e /usr/local/lib/systemd/system/kvraft.service ]; then
  echo 'kvraft: The unit and the binary below /usr/local take precedence over this package; remove both to use the package.' >&2
fi
[ -d /run/systemd/system ] || exit 0
systemctl daemon-reload
# The next start may come unattended, after a crash or a reboot.
check='kvraft server --check-config /etc/kvraft/kvraft.yml'
variables=$(systemctl show --property=Environment --value kvraft)
set --
while read -r file; do
  [ -z "$file" ] || set -- "$@" "--property=EnvironmentFile=$file"
done << END
$(systemctl show --property=EnvironmentFiles --value kvraft | sed -E 's/(.*) \(ignore_errors=yes\)$/-\1/; s/ \(ignore_errors=no\)$//')
END
# Only systemd reads an EnvironmentFile exactly as at a start, and it needs D-Bus to return the output.
run_check() {
  if [ $# -eq 0 ]; then
    cd /var/lib/kvraft && runuser -u kvraft -- env -S "$variables $check"
  elif [ -S /run/dbus/system_bus_socket ]; then
    # shellcheck disable=SC2086
    systemd-run --quiet --wait --pipe --collect --uid=kvraft --property=WorkingDirectory=/var/lib/kvraft \
      "--property=Environment=$variables" "$@" /usr/bin/$check < /dev/null
  fi
}
if [ -e /etc/kvraft/kvraft.yml ] && ! problem=$(run_check "$@" 2>&1); then
  echo "kvraft: The server may not start again. Correct its configuration now, until \"$check\" passes:" >&2
  printf '%s\n' "$problem" >&2
fi
if systemctl --quiet is-active kvraft; then
  echo 'kvraft: The server still runs the previous binary. Run "systemctl restart kvraft" on one member at a time.'
fi
