# Everyday commands. `just` lists them.

default:
    @just --list

# All checks that a change must pass, as in CI
ready:
    bash .ci/run

# All tests, including those against real servers; `just test --long` tests everything on every server
test *args:
    scripts/test {{args}}

# Tests that start no server
quick:
    cargo test --quiet --no-fail-fast --lib --test offline --test generated

# Update generated documentation, and review snapshots
regenerate:
    cargo xtask generate
    -INSTA_UPDATE=new just quick
    cargo insta review
