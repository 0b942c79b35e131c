# This workflow passes actionlint, but has not run on GitHub yet.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # The image takes its C library from Debian's packages.
    container:
      image: node:22-bookworm
      options: --init
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-go@v5
        with:
          go-version-file: test/e2e/outside/go/go.mod
          cache: false
      - name: Compare the tag with the version
        run: |
          version=$(node -p 'require("./package.json").version')
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "Cannot release $GITHUB_REF_NAME: package.json has the version $version; tag it v$version" >&2
            exit 1
          fi
      - name: Install what starts the binary for arm64
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          apt-get update -qq
          apt-get install -y -qq --no-install-recommends qemu-user libc6-arm64-cross
      - run: make release
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: dist/release
          compression-level: 0

  macos:
    needs: build
    strategy:
      fail-fast: false
      matrix:
        include:
          - {target: darwin-arm64, runner: macos-15}
          - {target: darwin-x64, runner: macos-15-intel}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          name: release
          path: dist/release
      - name: Install the archive and run the smoke test
        env:
          TARGET: ${{ matrix.target }}
        run: |
          sh dist/release/install.sh --prefix "$RUNNER_TEMP" dist/release/kvraft-*-"$TARGET".tar.gz
          sh ops/release/smoke.sh "$RUNNER_TEMP/bin/kvraft"
          echo passed > "$TARGET"
      - uses: actions/upload-artifact@v4
        with:
          name: passed-${{ matrix.target }}
          path: ${{ matrix.target }}

  publish:
    needs: [build, macos]
    # A failure on macOS holds back only its own archive.
    if: ${{ !cancelled() && needs.build.result == 'success' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
      id-token: write
      attestations: write
    steps:
      - uses: actions/download-artifact@v4
      - name: Remove the archives for macOS that have not passed
        working-directory: release
        run: |
          for target in darwin-arm64 darwin-x64; do
            if [ -e "../passed-$target" ]; then
              sed -i "/^$target /s/not started/passed the smoke test on macOS/" TARGETS.txt
            else
              rm kvraft-*-"$target".tar.gz
              sed -i "/-$target.tar.gz\$/d" SHA256SUMS
              sed -i "/^$target /s/for the commands.*/no archive: it has not passed the smoke test/" TARGETS.txt
            fi
          done
          sha256sum --check --quiet SHA256SUMS
      - name: Push the image
        id: image
        env:
          TOKEN: ${{ github.token }}
        run: |
          version=${GITHUB_REF_NAME#v}
          name=ghcr.io/${GITHUB_REPOSITORY,,}
          skopeo login --username "$GITHUB_ACTOR" --password-stdin ghcr.io <<< "$TOKEN"
          skopeo copy --all --preserve-digests --digestfile digest "oci-archive:release/kvraft-$version-image.tar" "docker://$name:$version"
          printf 'version=%s\nname=%s\ndigest=%s\n' "$version" "$name" "$(< digest)" >> "$GITHUB_OUTPUT"
      - name: Attest where the files were built
        uses: actions/attest-build-provenance@v3
        with:
          subject-path: release/*
      - name: Attest what the archives and packages contain
        uses: actions/attest-sbom@v3
        with:
          subject-path: release/*.tar.gz,release/*.deb,release/*.rpm
          sbom-path: release/kvraft-${{ steps.image.outputs.version }}.cdx.json
      - name: Attest where the image was built
        uses: actions/attest-build-provenance@v3
        with:
          subject-name: ${{ steps.image.outputs.name }}
          subject-digest: ${{ steps.image.outputs.digest }}
      - name: Attest what the image contains
        uses: actions/attest-sbom@v3
        with:
          subject-name: ${{ steps.image.outputs.name }}
          subject-digest: ${{ steps.image.outputs.digest }}
          sbom-path: release/kvraft-${{ steps.image.outputs.version }}-image.cdx.json
      - name: Attach the files to a draft
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
          IMAGE: ${{ steps.image.outputs.name }}:${{ steps.image.outputs.version }}@${{ steps.image.outputs.digest }}
        run: |
          notes="See CHANGELOG.md. The image: $IMAGE. The checksum for install.sh --sha256: $(sha256sum < release/SHA256SUMS | cut -d' ' -f1)"
          gh release create "$GITHUB_REF_NAME" release/* --draft --verify-tag --title "kvraft ${GITHUB_REF_NAME#v}" --notes "$notes"
