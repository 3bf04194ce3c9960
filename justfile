# Everyday commands. `just` lists them.

default:
    @just --list

# All checks that a change must pass, as in CI; or some of `static`, `tests` and `faults`
ready *groups:
    bash .ci/run {{groups}}

# Tests with real servers too; `just test --faults` runs the next tier
test *args:
    scripts/test {{args}}

# Tests that need no downloads
quick:
    cargo test --quiet --no-fail-fast

# Update generated documentation, and review snapshots
regenerate:
    cargo xtask generate
    -INSTA_UPDATE=new just quick
    cargo insta review
