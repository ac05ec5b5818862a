name: ci

on:
  push:
    branches: [main]
  pull_request:
  merge_group:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  full:
    uses: ./.github/workflows/suites.yml
    with:
      group: full
      # Only a pull request leaves suites out. The merge queue, main and a release run all.
      since: ${{ github.event.pull_request.base.sha || '' }}

  test:
    strategy:
      fail-fast: false
      matrix:
        node: [20, 22, 24, 26]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          fetch-depth: 0
      - uses: actions/setup-node@v5
        with:
          node-version: ${{ matrix.node }}
          cache: npm
      - run: npm ci && npm test
      # These are the unit tests that `npm test` leaves out. The full suite runs them on Node.js 24.
      - if: matrix.node != 24
        run: npx tsx test/run.ts full unit-costly

  other-systems:
    # A release does not wait for these, because Linux is the only system for production.
    if: github.ref_type != 'tag'
    strategy:
      fail-fast: false
      matrix:
        os: [macos-15, windows-2025]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          fetch-depth: 0
      - uses: actions/setup-node@v5
        with:
          node-version: 24
          cache: npm
      - run: npm ci && npm test
        shell: bash
      - run: npx tsx test/run.ts full unit-costly
        shell: bash

  audit:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 24
      - run: npm audit --omit=dev
