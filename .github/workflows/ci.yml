# This workflow passes actionlint, but has not run on GitHub yet.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  quick:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: make test

  # With the quick tests, these are the tests of .ci/run.
  rest:
    needs: quick
    strategy:
      fail-fast: false
      matrix:
        target: [test-rest, test-outside]
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    # The tests unpack Debian's packages. They also make namespaces and mounts, which needs root and privileges.
    container:
      image: node:22-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          # The tests of upgrades build earlier releases from their commits.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@v5
        with:
          go-version-file: test/e2e/outside/go/go.mod
          cache-dependency-path: test/e2e/outside/go/go.sum
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - name: Install the tools of the tests
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          apt-get update -qq
          apt-get install -y -qq --no-install-recommends iproute2 python3-venv chromium systemd zsh fish groff-base
      # Each program in the cache is named after what it is built from, so an older cache is safe to use.
      - if: matrix.target == 'test-outside'
        uses: actions/cache@v4
        with:
          path: /var/cache/kvraft-tests
          key: outside-${{ hashFiles('package-lock.json', 'test/e2e/outside/**') }}
          restore-keys: outside-
      - run: make ${{ matrix.target }}
