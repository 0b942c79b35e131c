# This workflow passes actionlint, but has not run on GitHub yet.
name: Image

# A push cannot be taken back, so it waits until a person has published the draft that release.yml has made.
on:
  release:
    types: [published]

defaults:
  run:
    shell: bash

jobs:
  push:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
      TAG: ${{ github.event.release.tag_name }}
    steps:
      - name: Push the image of the release
        run: |
          archive=kvraft-${TAG#v}-image.tar
          gh release download "$TAG" --pattern "$archive" --pattern SHA256SUMS
          sha256sum --check --ignore-missing SHA256SUMS
          skopeo login --username "$GITHUB_ACTOR" --password-stdin ghcr.io <<< "$GH_TOKEN"
          skopeo copy --all --preserve-digests "oci-archive:$archive" "docker://ghcr.io/${GITHUB_REPOSITORY,,}:${TAG#v}"
