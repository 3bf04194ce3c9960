name: Release

on:
  push:
    tags: ["v*"]
  # A dry run: it builds and tests everything, and publishes nothing.
  workflow_dispatch:

permissions: {}

concurrency:
  group: release-${{ github.ref }}

defaults:
  run:
    shell: bash

jobs:
  build:
    name: Build ${{ matrix.target }}
    # Each target builds on its own kind of machine, so that it can run there.
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    permissions:
      contents: read
    strategy:
      matrix:
        include:
          - { target: x86_64-unknown-linux-musl, runner: ubuntu-24.04, arch: amd64 }
          - { target: aarch64-unknown-linux-musl, runner: ubuntu-24.04-arm, arch: arm64 }
          - { target: x86_64-apple-darwin, runner: macos-15-intel }
          - { target: aarch64-apple-darwin, runner: macos-15 }
    env:
      TARGET: ${{ matrix.target }}
      ARCH: ${{ matrix.arch }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Compare the tag with Cargo.toml
        if: github.ref_type == 'tag'
        run: grep -xF "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - run: rustup default 1.100
      - name: Install musl
        if: runner.os == 'Linux'
        run: |
          sudo apt-get update
          sudo apt-get install --yes musl-tools
      - name: Collect the licences of the dependencies
        run: |
          cargo install --locked --features cli cargo-about@0.9.3
          packaging/licenses "$TARGET"
      - name: Build the wheel
        working-directory: packaging
        run: |
          options=(--target "$TARGET" --out ../dist)
          if [ "$RUNNER_OS" = Linux ]; then
            export TARGET_CC=musl-gcc
            # A static binary also runs on systems with glibc, so its wheel gets both tags.
            options+=(--compatibility manylinux_2_17 musllinux_1_1)
          fi
          rustup target add "$TARGET"
          pipx run maturin==1.17.3 build "${options[@]}"
      - name: Test the wheel, and archive its binary
        run: |
          python3 -m venv venv
          venv/bin/pip install --no-index dist/*.whl
          venv/bin/cachewright render examples/shop/production.toml -o "$RUNNER_TEMP/out"
          diff -r packaging/third-party venv/lib/python*/site-packages/cachewright-*.dist-info/licenses/third-party
          packaging/archive venv/bin/cachewright "$TARGET" dist
      - name: Build and test the Debian package
        if: runner.os == 'Linux'
        run: |
          cargo install --locked cargo-deb@3.8.0
          packaging/deb "dist/cachewright-$TARGET.tar.gz" dist
          sudo apt-get install --yes ./dist/*.deb
          /usr/bin/cachewright check examples/shop/production.toml
          test -f /usr/share/bash-completion/completions/cachewright
      - name: Build and test the image
        if: runner.os == 'Linux'
        run: |
          file venv/bin/cachewright | grep -E 'statically linked|static-pie linked'
          mkdir -p "context/$ARCH"
          tar -xzf "dist/cachewright-$TARGET.tar.gz" --strip-components=1 -C "context/$ARCH"
          docker build --file packaging/Dockerfile --tag "cachewright:$ARCH" \
            --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" context
          spec=examples/shop/production.toml
          docker run --rm --volume "$PWD:/repo:ro" "cachewright:$ARCH" diff "HEAD:$spec" "$spec"
          docker save --output "dist/image-$ARCH.tar" "cachewright:$ARCH"
      - uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: ${{ matrix.target }}
          path: dist

  github:
    name: Publish the archives, the packages and the image
    if: github.event_name == 'push'
    needs: build
    runs-on: ubuntu-24.04
    environment: release
    permissions:
      contents: write # to create the release
      packages: write # to push the image
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          merge-multiple: true
      # A version with a hyphen is a pre-release.
      - name: Push the image
        run: |
          image=ghcr.io/${GITHUB_REPOSITORY,,} version=${GITHUB_REF_NAME#v}
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          for arch in amd64 arm64; do
            docker load --input "image-$arch.tar"
            docker tag "cachewright:$arch" "$image:$version-$arch"
            docker push "$image:$version-$arch"
          done
          tags=(--tag "$image:$version")
          [[ $version == *-* ]] || tags+=(--tag "$image:latest")
          docker buildx imagetools create "${tags[@]}" "$image:$version"-{amd64,arm64}
      - name: Create the release
        run: |
          sha256sum -- *.tar.gz *.whl *.deb >SHA256SUMS
          options=(--repo "$GITHUB_REPOSITORY" --verify-tag --generate-notes)
          [[ $GITHUB_REF_NAME != *-* ]] || options+=(--prerelease)
          gh release create "$GITHUB_REF_NAME" "${options[@]}" ./*.tar.gz ./*.whl ./*.deb SHA256SUMS

  # This is last, because PyPI never accepts a file name twice.
  pypi:
    name: Publish the wheels
    if: github.event_name == 'push'
    needs: github
    runs-on: ubuntu-24.04
    environment: release
    permissions:
      id-token: write # for trusted publishing
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          merge-multiple: true
      - run: pipx run uv==0.14.1 publish --trusted-publishing always ./*.whl
