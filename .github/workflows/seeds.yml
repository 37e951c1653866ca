# Tries new random cases and simulation seeds every night. Commits are tested with fixed seeds.
name: seeds

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  seeds:
    strategy:
      fail-fast: false
      matrix:
        # All parts together take about 14 CPU hours.
        part: [1, 2, 3, 4, 5, 6, 7, 8]
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    env:
      PART: ${{ matrix.part }}/${{ strategy.job-total }}
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - uses: actions/setup-dotnet@v5
        with: { global-json-file: global.json }
      - run: ./test simulate --seeds 2000 --round "$GITHUB_RUN_NUMBER" --part "$PART"
      - if: ${{ !cancelled() }}
        run: ./test
