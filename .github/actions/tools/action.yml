name: Tools
description: Runs .ci/install-tools in a container of node:26-bookworm.

inputs:
  flags:
    description: The flags of the script.
  cache:
    description: A name for the cache of the tests' programs. Jobs that install the same programs give the same name.

runs:
  using: composite
  steps:
    # Debian 12 has no package of it. actions/setup-python has no build for Debian, so the script installs the rest.
    - uses: mamba-org/setup-micromamba@v3
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    # Each program in the cache is named after what it is built from, so an older cache is safe to use.
    - if: inputs.cache
      uses: actions/cache@v6
      with:
        path: /var/cache/kvraft-tests
        key: ${{ inputs.cache }}-${{ hashFiles('package-lock.json', 'test/e2e/outside/**') }}
        restore-keys: ${{ inputs.cache }}-
    - shell: bash
      run: |
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
        .ci/install-tools ${{ inputs.flags }}
