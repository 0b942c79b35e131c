# This workflow passes actionlint, but has not run on GitHub yet.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: write

jobs:
  archives:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: 22
      - name: Compare the tag with the version
        run: |
          version=$(node -p 'require("./package.json").version')
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "Cannot release $GITHUB_REF_NAME: package.json has the version $version; tag it v$version" >&2
            exit 1
          fi
      - name: Install what starts the binary for arm64
        run: |
          sudo apt-get update -qq
          sudo apt-get install -y -qq --no-install-recommends qemu-user libc6-arm64-cross
      - run: make release
      - name: Attach the archives to a draft
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          notes="See CHANGELOG.md. The checksum for install.sh --sha256: $(sha256sum < dist/release/SHA256SUMS | cut -d' ' -f1)"
          gh release create "$GITHUB_REF_NAME" dist/release/* --draft --verify-tag --title "kvraft ${GITHUB_REF_NAME#v}" --notes "$notes"
