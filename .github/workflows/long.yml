# This workflow passes actionlint, but has not run on GitHub yet.
name: Long check

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  test-release:
    strategy:
      fail-fast: false
      matrix:
        # RELEASE_PARTS of the Makefile; a test compares them.
        part: [unit, e2e, searches, outside-1, outside-2, outside-3, slow-1, slow-2, slow-3, slow-4, machines, kubelet, seeds, fuzz, chaos, mutations]
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    # The tests unpack Debian's packages. They also make namespaces and mounts, which needs root and privileges.
    container:
      image: node:22-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          # The tests of upgrades build earlier releases from their commits.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/tools
        with:
          cache: ${{ matrix.part }}
      - run: make test-release PART=${{ matrix.part }}
