name: nightly

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:
    inputs:
      minutes:
        description: The budget of time, at most 330.
        type: number
        default: 240

permissions:
  contents: read

jobs:
  long-run:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          # Some faults have a node of an earlier release.
          fetch-depth: 0
      - uses: ./.github/actions/set-up
        with:
          programs: all
      - env:
          MINUTES: ${{ inputs.minutes || 240 }}
        run: npm run test:nightly -- --minutes "$MINUTES"
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: failed-draws
          path: node_modules/.cache/bitacora-tests/*.log
          include-hidden-files: true
