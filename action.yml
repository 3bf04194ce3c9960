name: cachewright
description: Check Redis, Valkey, Sentinel and memcached configuration

inputs:
  args:
    description: The arguments. They are split at whitespace and may have globs, but no quotes. If empty, it only installs.
    default: check --format github

runs:
  using: composite
  steps:
    - name: Install cachewright
      shell: bash
      env:
        # The first is empty for `uses: ./`.
        REPOSITORY: ${{ github.action_repository || github.repository }}
      run: | # zizmor: ignore[github-env] the path is a new temporary directory
        case $RUNNER_OS-$RUNNER_ARCH in
          Linux-X64) name=cachewright-x86_64-unknown-linux-musl ;;
          Linux-ARM64) name=cachewright-aarch64-unknown-linux-musl ;;
          macOS-X64) name=cachewright-x86_64-apple-darwin ;;
          macOS-ARM64) name=cachewright-aarch64-apple-darwin ;;
          *) echo "::error::cachewright has no binary for $RUNNER_OS on $RUNNER_ARCH" && exit 1 ;;
        esac
        # The action's ref may be a commit hash, so it cannot name the release.
        version=$(awk -F '"' '/^version = / { print $2; exit }' "$GITHUB_ACTION_PATH/Cargo.toml")
        cd "$(mktemp -d "$RUNNER_TEMP/cachewright.XXXXXX")"
        for file in "$name.tar.gz" SHA256SUMS; do
          curl -fsSLO --retry 3 "$GITHUB_SERVER_URL/$REPOSITORY/releases/download/v$version/$file"
        done
        actual=$(sha256sum "$name.tar.gz" 2>/dev/null || shasum -a 256 "$name.tar.gz")
        if ! grep -qxF "$actual" SHA256SUMS; then
          echo "::error::$name.tar.gz does not match SHA256SUMS" && exit 1
        fi
        tar -xzf "$name.tar.gz"
        echo "$PWD/$name" >>"$GITHUB_PATH"
    - name: Run cachewright
      if: inputs.args != ''
      shell: bash
      env:
        ARGS: ${{ inputs.args }}
      run: cachewright $ARGS
