#!/usr/bin/env bash
# Packs the Helm chart. Unlike helm package, this needs no Helm, and gives the same bytes each time.
# Usage: chart.sh OUT
. "$(dirname "$0")/common.sh"
mkdir -p "$1"
reproducible_tar -C ops/helm --dereference kvraft | gzip -n > "$1/kvraft-$version-chart.tgz"
