name: Tools of the tests
description: Installs what make test-landing and make test-release need, in a container of Debian.

inputs:
  cache:
    description: Jobs that install the same programs give the same name.
    required: true

runs:
  using: composite
  steps:
    - uses: actions/setup-go@v7
      with:
        go-version-file: test/e2e/outside/go/go.mod
        # The next cache has the built programs.
        cache: false
    - uses: actions/setup-python@v6
      with:
        python-version-file: python/pyproject.toml
    # Each program in the cache is named after what it is built from, so an older cache is safe to use.
    - uses: actions/cache@v5
      with:
        path: /var/cache/kvraft-tests
        key: ${{ inputs.cache }}-${{ hashFiles('package-lock.json', 'test/e2e/outside/**') }}
        restore-keys: ${{ inputs.cache }}-
    - uses: mamba-org/setup-micromamba@v3
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    - shell: bash
      run: |
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
        apt-get update -qq
        apt-get install -y -qq --no-install-recommends python3-venv
        .ci/install-tools
