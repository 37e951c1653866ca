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
        # The first seed of a range selects the kind of run: see docs/internals/simulation.md.
        include:
          - { first: 1000000, seeds: 2000 }
          - { first: 1101000000, seeds: 20000 }
          - { first: 1501000000, seeds: 1000 }
          - { first: 2001000000, seeds: 500 }
          - { first: 2101000000, seeds: 500 }
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    env:
      FIRST: ${{ matrix.first }}
      SEEDS: ${{ matrix.seeds }}
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - uses: actions/setup-dotnet@v5
        with: { global-json-file: global.json }
      - run: ./test simulate --seeds "$SEEDS" --first "$((FIRST + GITHUB_RUN_NUMBER * SEEDS))"
      - if: ${{ !cancelled() }}
        run: ./test
