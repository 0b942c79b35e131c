#!/bin/sh
# The data, the configuration with its keys, and the user who owns them stay, also after a purge.
set -e
if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
