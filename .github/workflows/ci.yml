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
    name: All checks
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      # scripts/fetch needs Debian, and the host tests need root and mounts. They start containers on the runner's
      # Docker, so they must see the runner's paths and network, which `container:` does not allow.
      - name: Run .ci/run on Debian
        run: |
          docker run --rm --init --privileged --network host --env CI --workdir "$PWD" \
            --volume "$PWD:$PWD" --volume /tmp:/tmp --volume /var/run/docker.sock:/var/run/docker.sock \
            rust:1.95-bookworm bash -ec '
              apt-get update
              apt-get install --yes --no-install-recommends docker.io openssh-client python3-venv
              rustup component add clippy rustfmt
              git config --global safe.directory "$PWD"
              .ci/run'

  macos:
    name: macOS
    runs-on: macos-15
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: cargo test --locked --lib --no-run
      - run: cargo run --locked -- check examples/shop/production.toml
