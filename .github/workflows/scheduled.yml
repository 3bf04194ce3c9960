# Everything that is too slow for `.ci/run`, or that can fail without a change. As there, Kubernetes is skipped: its test
# cluster needs cgroups v1, and GitHub's runners only have v2.
name: Scheduled

on:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: scheduled-${{ github.ref }}

jobs:
  tests:
    name: ${{ matrix.command }}
    runs-on: ubuntu-24.04
    # GitHub ends a job after six hours.
    timeout-minutes: 350
    strategy:
      fail-fast: false
      matrix:
        include:
          - { name: long, command: scripts/test --long }
          - { name: all-faults, command: scripts/test --faults }
          - { name: long-faults-1, command: "scripts/test --faults --long --partition count:1/3" }
          - { name: long-faults-2, command: "scripts/test --faults --long --partition count:2/3" }
          - { name: long-faults-3, command: "scripts/test --faults --long --partition count:3/3" }
          - { name: stalls, command: scripts/fetch --faults && cargo bench --bench apply }
    env:
      CACHEWRIGHT_NO_SKIPS: "1"
      # New for each run, and the same when a job is repeated.
      PROPTEST_RNG_SEED: ${{ github.run_id }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          # The tests of upgrades build an earlier commit.
          fetch-depth: 0
      - uses: ./.github/actions/debian
        with:
          name: ${{ matrix.name }}
          command: ${{ matrix.command }}

  fuzz:
    name: Fuzz targets
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: rustup default 1.100
      - run: cargo install --locked cargo-fuzz@0.13.2
      - run: fuzz/run 1800
      - if: failure()
        uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: fuzz-inputs-${{ github.run_attempt }}
          path: fuzz/artifacts
          if-no-files-found: ignore

  advisories:
    name: Security advisories
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: scripts/fetch --linters
      - run: .tools/cargo-deny/bin/cargo-deny --locked check advisories
