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
  long-check:
    uses: ./.github/workflows/long.yml

  # A binary for musl gets an archive only after a smoke test, which needs Alpine's libraries.
  musl:
    strategy:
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
          docker run --rm --volume "$PWD/$ROOT/lib:/out" alpine:3.22 sh -ec \
            'apk add libstdc++; cp -L /lib/ld-musl-* /usr/lib/libstdc++.so.6 /usr/lib/libgcc_s.so.1 /out'
          # An artifact keeps no file modes.
          tar -cf "$ROOT.tar" "$ROOT"
      - uses: actions/upload-artifact@v7
        with:
          name: musl-${{ matrix.processor }}
          path: "*.tar"

  build:
    needs: musl
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # The image takes its C library from Debian's packages.
    container:
      image: node:22-bookworm
      options: --init
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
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
      - uses: actions/download-artifact@v8
        with:
          pattern: musl-*
          merge-multiple: true
          path: dist/roots
      - name: Build the release
        run: |
          for archive in dist/roots/*.tar; do tar -C dist/roots -xf "$archive"; done
          make release ROOTS="$PWD/dist/roots"
          if grep '^linux.*no archive' dist/release/TARGETS.txt; then exit 1; fi
      - uses: actions/upload-artifact@v7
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
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: release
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

  publish:
    needs: [long-check, build, macos]
    # A failure on macOS holds back only its own archive.
    if: ${{ !cancelled() && needs.long-check.result == 'success' && needs.build.result == 'success' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      id-token: write
      attestations: write
    env:
      # In a private repository, attestations need GitHub Enterprise Cloud. With that plan, set the variable ATTEST to true.
      ATTEST: ${{ !github.event.repository.private || vars.ATTEST == 'true' }}
    steps:
      - uses: actions/download-artifact@v8
      - name: Take the signed archives for macOS, and remove those that have not passed
        working-directory: release
        run: |
          for target in darwin-arm64 darwin-x64; do
            if [ -e "../passed-$target" ]; then
              find "../passed-$target" -name "kvraft-*-$target.tar.gz" -exec cp {} . ';'
              sed -i "s/.*-$target.tar.gz\$/$(sha256sum kvraft-*-"$target".tar.gz)/" SHA256SUMS
              sed -i "/^$target /s/not started/passed the smoke test on macOS/" TARGETS.txt
            else
              rm kvraft-*-"$target".tar.gz
              sed -i "/-$target.tar.gz\$/d" SHA256SUMS
              sed -i "/^$target /s/for the commands.*/no archive: it has not passed the smoke test/" TARGETS.txt
            fi
          done
          sha256sum --check --quiet SHA256SUMS
      - name: Name the image, which image.yml pushes when the draft is published
        id: image
        run: |
          version=${GITHUB_REF_NAME#v}
          digest=$(skopeo inspect --raw "oci-archive:release/kvraft-$version-image.tar" | sha256sum | cut -d' ' -f1)
          printf 'version=%s\nname=%s\ndigest=sha256:%s\n' "$version" "ghcr.io/${GITHUB_REPOSITORY,,}" "$digest" >> "$GITHUB_OUTPUT"
      - name: Attest where the files were built
        if: env.ATTEST == 'true'
        uses: actions/attest@v4
        with:
          subject-path: release/*
      - name: Attest what the archives and packages contain
        if: env.ATTEST == 'true'
        uses: actions/attest@v4
        with:
          subject-path: release/*.tar.gz,release/*.deb,release/*.rpm
          sbom-path: release/kvraft-${{ steps.image.outputs.version }}.cdx.json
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
          sbom-path: release/kvraft-${{ steps.image.outputs.version }}-image.cdx.json
      - name: Attach the files to a draft
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
          IMAGE: ${{ steps.image.outputs.name }}:${{ steps.image.outputs.version }}@${{ steps.image.outputs.digest }}
        run: |
          notes="See CHANGELOG.md. The image: $IMAGE. The checksum for install.sh --sha256: $(sha256sum < release/SHA256SUMS | cut -d' ' -f1)"
          gh release create "$GITHUB_REF_NAME" release/* --draft --verify-tag --title "kvraft ${GITHUB_REF_NAME#v}" --notes "$notes"
