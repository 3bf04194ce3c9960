//! What the interpreter knows about common programs and paths. The data is in `schemas/shell.toml`, which explains each
//! field.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::Deserialize;

pub(super) static FACTS: LazyLock<Facts> = LazyLock::new(|| {
    toml::from_str(include_str!("../../../../../../schemas/shell.toml")).expect("tests read this file")
});

#[derive(Deserialize)]
pub(super) struct Facts {
    pub harmless: Patterns,
    pub queries: Patterns,
    pub editors: Patterns,
    pub clients: Patterns,
    pub libraries: Patterns,
    pub loggers: Patterns,
    pub ambient_variables: Patterns,
    pub system_paths: Patterns,
    pub empty_paths: Patterns,
    pub password_files: Patterns,
    pub wrappers: BTreeMap<String, Wrapper>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Wrapper {
    pub options: Vec<String>,
    pub operands: usize,
    pub signals_group: bool,
}

#[derive(Deserialize)]
#[serde(try_from = "Vec<String>")]
pub(super) struct Patterns(Vec<glob::Pattern>);

impl Patterns {
    pub(super) fn contains(&self, name: &str) -> bool {
        self.0.iter().any(|pattern| pattern.matches(name))
    }
}

impl TryFrom<Vec<String>> for Patterns {
    type Error = glob::PatternError;

    fn try_from(patterns: Vec<String>) -> Result<Self, Self::Error> {
        patterns.iter().map(|pattern| pattern.parse()).collect::<Result<_, _>>().map(Patterns)
    }
}
