# This workflow passes actionlint, but has not run on GitHub yet.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  # In a call, this is the name of the caller, so a push does not cancel the rehearsal of a release.
  group: ci-${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  # The README's command, without root and without the tools of the other tests.
  quick:
    # A release waits only for the next job, which has these tests too.
    if: github.workflow == 'CI'
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: make test

  landing:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The tests unpack Debian's packages. They also make namespaces and mounts, which needs root and privileges.
    container:
      image: node:26-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          # The tests of upgrades build earlier releases from their commits.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/tools
        with:
          cache: landing
      - run: .ci/run
