# This workflow passes actionlint, but has not run on GitHub yet.
name: Release

on:
  push:
    tags: ["v*"]
  # On a branch, this is a rehearsal: it leaves the files as an artifact, and makes no draft.
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

# Only one run at a time may write the draft of a tag.
concurrency:
  group: release-${{ github.ref }}
  cancel-in-progress: true

env:
  PRIVATE: ${{ github.event.repository.private }}
  # A private repository pays for the storage of artifacts.
  RETENTION_DAYS: ${{ github.event.repository.private && 1 || 7 }}

jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: ops/release/check-version.sh

  landing-check:
    needs: version
    uses: ./.github/workflows/ci.yml

  long-check:
    needs: version
    if: github.ref_type == 'tag'
    uses: ./.github/workflows/long.yml

  # A binary for musl gets an archive only after a smoke test, which needs Alpine's libraries.
  musl:
    strategy:
      fail-fast: false
      matrix:
        include:
          - {processor: x86_64, runner: ubuntu-24.04}
          - {processor: aarch64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 10
    steps:
      - name: Copy the libraries
        env:
          ROOT: ${{ matrix.processor }}-linux-musl
        run: |
          mkdir -p "$ROOT/lib"
          docker run --rm --volume "$PWD/$ROOT/lib:/out" alpine:3.25 sh -ec \
            'apk add libstdc++; cp -L /lib/ld-musl-* /usr/lib/libstdc++.so.6 /usr/lib/libgcc_s.so.1 /out'
          # An artifact keeps no file modes.
          tar -cf "$ROOT.tar" "$ROOT"
      - uses: actions/upload-artifact@v7
        with:
          name: musl-${{ matrix.processor }}
          path: "*.tar"
          overwrite: true
          retention-days: ${{ env.RETENTION_DAYS }}

  build:
    needs: [version, musl]
    # A failure for musl or on macOS holds back only its own archive. Without !cancelled(), it would skip all later jobs.
    if: ${{ !cancelled() && needs.version.result == 'success' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # The image takes its C library from Debian's packages.
    container:
      image: node:26-bookworm
      options: --init
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/tools
        with:
          flags: --release
      - uses: actions/download-artifact@v8
        with:
          pattern: musl-*
          merge-multiple: true
          path: dist/roots
      - name: Build the release
        run: |
          mkdir -p dist/roots
          find dist/roots -name '*.tar' -exec tar -C dist/roots -xf {} ';'
          make release ROOTS="$PWD/dist/roots"
      - uses: actions/upload-artifact@v7
        with:
          name: build
          path: dist/release
          compression-level: 0
          overwrite: true
          retention-days: ${{ env.RETENTION_DAYS }}

  macos:
    needs: build
    if: ${{ !cancelled() && needs.build.result == 'success' }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - {target: darwin-arm64, runner: macos-15}
          - {target: darwin-x64, runner: macos-15-intel}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: build
          path: dist/release
      - name: Verify the code signature, and sign again if it is invalid
        env:
          TARGET: ${{ matrix.target }}
        run: ops/release/sign-macos.sh dist/release/kvraft-*-"$TARGET".tar.gz dist/signed
      - name: Install the archive and run the smoke test
        run: |
          sh dist/release/install.sh --prefix "$RUNNER_TEMP" dist/signed
          codesign --verify --strict "$RUNNER_TEMP/bin/kvraft"
          sh ops/release/smoke.sh "$RUNNER_TEMP/bin/kvraft"
      - uses: actions/upload-artifact@v7
        with:
          name: passed-${{ matrix.target }}
          path: dist/signed/*.tar.gz
          if-no-files-found: error
          compression-level: 0
          overwrite: true
          retention-days: ${{ env.RETENTION_DAYS }}

  draft:
    needs: [landing-check, build, macos]
    if: ${{ !cancelled() && needs.landing-check.result == 'success' && needs.build.result == 'success' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      actions: read
      contents: write
      id-token: write
      attestations: write
    env:
      # In a private repository, attestations need GitHub Enterprise Cloud. With that plan, set the variable ATTEST to true.
      ATTEST: ${{ github.ref_type == 'tag' && (!github.event.repository.private || vars.ATTEST == 'true') }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: build
          path: dist/release
      - uses: actions/download-artifact@v8
        with:
          pattern: passed-*
          merge-multiple: true
          path: dist/passed
      - run: ops/release/merge-macos.sh dist/release dist/passed
      - run: ops/release/notes.sh dist/release >> "$GITHUB_STEP_SUMMARY"
      - if: github.ref_type != 'tag'
        uses: actions/upload-artifact@v7
        with:
          name: release
          path: dist/release
          compression-level: 0
          overwrite: true
          retention-days: ${{ env.RETENTION_DAYS }}
      - if: github.ref_type == 'tag'
        env:
          GH_TOKEN: ${{ github.token }}
        run: ops/release/draft.sh upload dist/release
      - name: Name the image, which image.yml pushes when the draft is published
        id: image
        run: ops/release/image-reference.sh dist/release | sed -E 's/(.*):(.*)@/name=\1\nversion=\2\ndigest=/' >> "$GITHUB_OUTPUT"
      - name: Attest where the files were built
        if: env.ATTEST == 'true'
        uses: actions/attest@v4
        with:
          subject-path: dist/release/*
      - name: Attest what the archives and packages contain
        if: env.ATTEST == 'true'
        uses: actions/attest@v4
        with:
          subject-path: dist/release/*.tar.gz,dist/release/*.deb,dist/release/*.rpm
          sbom-path: dist/release/kvraft-${{ steps.image.outputs.version }}.cdx.json
      - name: Attest where the image was built
        if: env.ATTEST == 'true'
        uses: actions/attest@v4
        with:
          subject-name: ${{ steps.image.outputs.name }}
          subject-digest: ${{ steps.image.outputs.digest }}
      - name: Attest what the image contains
        if: env.ATTEST == 'true'
        uses: actions/attest@v4
        with:
          subject-name: ${{ steps.image.outputs.name }}
          subject-digest: ${{ steps.image.outputs.digest }}
          sbom-path: dist/release/kvraft-${{ steps.image.outputs.version }}-image.cdx.json

  report:
    needs: [draft, long-check]
    # The parts of a cancelled run have failed, too.
    if: ${{ always() && github.ref_type == 'tag' && contains(fromJSON('["success", "failure"]'), needs.draft.result) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      actions: read
      contents: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - env:
          GH_TOKEN: ${{ github.token }}
        run: ops/release/draft.sh report | tee -a "$GITHUB_STEP_SUMMARY"
