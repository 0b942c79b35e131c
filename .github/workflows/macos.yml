# This workflow passes actionlint, but has not run on GitHub yet.
name: macOS

on:
  push:
    branches: [main]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # The README's command on a Mac, and the tests of its syncs and its SQLite. No other job waits for it, and its failure blocks nothing.
  quick:
    # A private repository pays about ten times as much for a minute on macOS.
    if: github.event_name == 'workflow_dispatch' || !github.event.repository.private
    continue-on-error: true
    runs-on: macos-15
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: make test
      # F_FULLFSYNC and Apple's SQLite exist only here.
      - if: ${{ !cancelled() }}
        run: >-
          node_modules/.bin/bun test --timeout 120000 test/unit/env/drive-cache.real.test.ts
          test/unit/env/scratch-map.real.test.ts test/unit/env/sqlite-tables.real.test.ts
          test/unit/backup/backup-file.real.test.ts
