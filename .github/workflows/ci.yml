name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  linux:
    name: .ci/run ${{ matrix.group }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        # `faults` skips Kubernetes here: its test cluster needs cgroups v1, and GitHub's runners only have v2.
        group: [static, tests, faults]
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          # The tests of upgrades build an earlier commit.
          fetch-depth: 0
      - uses: ./.github/actions/debian
        with:
          name: ${{ matrix.group }}
          command: .ci/run ${{ matrix.group }}

  macos:
    name: macOS
    runs-on: macos-15
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: rustup default 1.100
      - run: cargo test --locked --lib --no-run
      - run: cargo run --locked -- check examples/shop/production.toml
