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
    # ops/release/draft.sh finds the result of a part by this name.
    name: ${{ matrix.part }}
    # A private repository would use a month's free minutes in a few nights.
    if: github.event_name != 'schedule' || !github.event.repository.private
    strategy:
      fail-fast: false
      matrix:
        # RELEASE_PARTS of the Makefile; a test compares them.
        part: [storage, backups, standby, network, upgrades, etcd, kubernetes, packages, cluster, machines, kubelet, seeds, worlds, fuzz, chaos, mutations]
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    # The tests unpack Debian's packages. They also make namespaces, cgroups and loop devices, which needs these options.
    container:
      image: node:26-bookworm
      options: --privileged --init --cgroupns=host -v /dev:/dev
    steps:
      - uses: actions/checkout@v7
        with:
          # The tests of upgrades build earlier releases from their commits.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/tools
        with:
          cache: ${{ matrix.part }}
      - name: Probe the container
        run: .ci/install-tools --check ${{ matrix.part }}
      - run: make test-release PART=${{ matrix.part }}
