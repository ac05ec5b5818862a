name: nightly

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  nightly:
    # Together the suites take far longer than one job may, so each suite of `groups.nightly` in test/suites.ts has its own.
    strategy:
      fail-fast: false
      matrix:
        suite: [limits, unit, unit-24, embedded, kafka, conformance, threads, upgrade, install, nightly]
        # Three jobs share the 200 seeds of the model tests. Each job draws its own first seed.
        include:
          - { suite: model, part: 1 }
          - { suite: model, part: 2 }
          - { suite: model, part: 3 }
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    env:
      MODEL_RUNS: 67
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          # The upgrade tests build the released commits.
          fetch-depth: 0
      - uses: actions/setup-node@v5
        with:
          node-version: 20
          cache: npm
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 17
          cache: maven
          cache-dependency-path: test/support/**/pom.xml
      - run: sudo apt-get update && sudo apt-get install --yes kcat redis-tools redis-server prometheus prometheus-redis-exporter nginx-light chromium-browser postgresql mariadb-server-core mariadb-client-core
      - uses: mamba-org/setup-micromamba@v2
      - run: |
          micromamba create --yes --prefix "$RUNNER_TEMP/mongodb" --channel conda-forge mongodb=8.3
          echo "MONGOD=$RUNNER_TEMP/mongodb/bin/mongod" >>"$GITHUB_ENV"
      - run: npm ci
      - run: npm run test:nightly -- ${{ matrix.suite }}
