name: set-up
description: Installs the programs that the tests need, and builds bitacora on the Node.js of its image.

inputs:
  programs:
    description: The argument of .ci/install.
    default: ''

runs:
  using: composite
  steps:
    - uses: actions/setup-node@v5
      with:
        node-version: 24
        cache: npm
    - uses: actions/setup-java@v5
      with:
        distribution: temurin
        java-version: 17
        cache: maven
        cache-dependency-path: test/support/**/pom.xml
    - uses: mamba-org/setup-micromamba@v3
    - shell: bash
      env:
        PROGRAMS: ${{ inputs.programs }}
      run: |
        # Tests start their own servers, so apt must start none.
        printf '#!/bin/sh\nexit 101\n' | sudo tee /usr/sbin/policy-rc.d >/dev/null
        sudo chmod +x /usr/sbin/policy-rc.d
        source .ci/install "$PROGRAMS"
        echo "MONGOD=${MONGOD:-mongod}" >>"$GITHUB_ENV"
        # Ubuntu's AppArmor denies the runner's Chromium its sandbox, but has a profile for Chrome.
        echo "CHROMIUM=$(command -v google-chrome)" >>"$GITHUB_ENV"
    - shell: bash
      run: npm ci
