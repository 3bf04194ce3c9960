# Everyday commands. `just` lists them.

default:
    @just --list

# All checks that a change must pass, as in CI
ready:
    bash .ci/run

# All tests, including those against real servers; `just test --long` tests everything on every server
test *args:
    scripts/test {{args}}

# Tests that need no downloads
quick:
    cargo test --quiet --no-fail-fast --workspace

# Update generated documentation, and review snapshots
regenerate:
    cargo xtask generate
    -INSTA_UPDATE=new just quick
    cargo insta review
