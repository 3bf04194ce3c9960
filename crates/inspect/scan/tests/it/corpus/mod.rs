//! Checks existing configuration files: see `tests/data/corpus/README.md`.

mod rules;
mod verdicts;
