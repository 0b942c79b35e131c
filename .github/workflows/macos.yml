# This workflow passes actionlint, but has not run on GitHub yet.
name: macOS

on:
  push:
    branches: [main]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # The README's command on a Mac. No other job waits for it, and its failure blocks nothing.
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
