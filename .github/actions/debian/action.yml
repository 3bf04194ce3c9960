name: Run on Debian
description: Runs a command as root on Debian, with a cache of the build. If it fails, uploads the logs of the failed tests.

inputs:
  name:
    description: Names the cache and the uploaded logs. Each job of a workflow needs its own.
    required: true
  command:
    description: For bash, in the root of the repository.
    required: true

runs:
  using: composite
  steps:
    - uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
      with:
        # The hash of this file covers the version of Rust.
        key: ${{ inputs.name }}-${{ hashFiles('Cargo.lock', 'Cargo.toml', '.github/actions/debian/action.yml') }}
        path: |
          ~/cargo-registry
          target/debug
    # Some test servers only exist on Debian, and the host tests need root and mounts. They start containers on the runner's
    # Docker, so they must see the runner's paths and network, which `container:` does not allow. They also need its client,
    # because Docker 29 refuses that of Debian 12. `docker version` fails if Docker is out of reach, where the tests only skip.
    - shell: bash
      env:
        COMMAND: ${{ inputs.command }}
        # As in .ci/run. They also keep the cache small.
        CARGO_INCREMENTAL: "0"
        CARGO_PROFILE_DEV_DEBUG: "false"
      run: |
        mkdir -p ~/cargo-registry target
        # The cache and the upload do not run as root.
        trap 'sudo chown -R "$USER" ~/cargo-registry target' EXIT
        docker run --rm --init --privileged --network host --workdir "$PWD" \
          --env CI --env COMMAND --env CARGO_INCREMENTAL --env CARGO_PROFILE_DEV_DEBUG \
          --env CACHEWRIGHT_NO_SKIPS --env PROPTEST_RNG_SEED \
          --volume "$PWD:$PWD" --volume /tmp:/tmp --volume /var/run/docker.sock:/var/run/docker.sock \
          --volume /usr/bin/docker:/usr/local/bin/docker:ro --volume ~/cargo-registry:/usr/local/cargo/registry \
          rust:1.100-bookworm bash -ec '
            docker version
            apt-get update
            apt-get install --yes --no-install-recommends iproute2 openssh-client python3-venv
            rustup component add clippy rustfmt
            git config --global safe.directory "$PWD"
            eval "$COMMAND"'
    - if: failure()
      uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
      with:
        name: test-logs-${{ inputs.name }}-${{ github.run_attempt }}
        path: target/test-logs
        if-no-files-found: ignore
