//! Parses and checks existing configuration files: see `tests/data/corpus/README.md`.

mod round_trip;
mod rules;
mod verdicts;
