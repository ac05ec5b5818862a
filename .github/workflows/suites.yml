# Runs a group of test/suites.ts, with a job for each suite.
name: suites

on:
  workflow_call:
    inputs:
      group:
        type: string
        required: true
      since:
        description: Leaves out the suites whose inputs have not changed since this commit.
        type: string
        default: ''
  workflow_dispatch:
    inputs:
      group:
        type: choice
        options: [release, full]

permissions:
  contents: read

env:
  GROUP: ${{ inputs.group }}

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    outputs:
      suites: ${{ steps.list.outputs.suites }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          fetch-depth: 0
      - uses: actions/setup-node@v5
        with:
          node-version: 24
          package-manager-cache: false
      - id: list
        env:
          SINCE: ${{ inputs.since }}
        run: |
          suites=$(node test/run.ts "$GROUP" --list ${SINCE:+--since "$SINCE"})
          echo "suites=$suites" >>"$GITHUB_OUTPUT"

  suite:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        suite: ${{ fromJSON(needs.list.outputs.suites) }}
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.group == 'release' && 360 || 30 }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          # The upgrade tests build the released commits.
          fetch-depth: 0
      - uses: ./.github/actions/set-up
        with:
          programs: ${{ inputs.group == 'release' && 'all' || '' }}
      - env:
          SUITE: ${{ matrix.suite }}
        run: npm run "test:$GROUP" -- "$SUITE"
