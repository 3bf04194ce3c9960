//! The list of rules, and the messages of the examples on their pages.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::check::Example;
use crate::diagnostic::{Enabled, Level, Rule, RuleGroup};
use crate::pipeline::{Compiled, compile};
use crate::report::table::Table;
use crate::report::{self, Options};
use crate::spec::{Date, ReadText};

/// The file name of an example's spec.
const SPEC: &str = "shop.toml";

/// The date for examples.
pub(crate) const EXAMPLE_DAY: Date = Date { year: 2026, month: 1, day: 1 };

/// Texts by path, for specs that are not files.
struct Texts<'a>(BTreeMap<PathBuf, &'a str>);

impl ReadText for Texts<'_> {
    fn read(&self, path: &Path) -> Result<String, String> {
        self.0.get(path).map(|text| (*text).to_owned()).ok_or_else(|| "no such file".to_owned())
    }

    fn list(&self, folder: &Path) -> Result<Vec<String>, String> {
        let below = self.0.keys().filter_map(|path| path.strip_prefix(folder).ok());
        let names: Vec<String> = below.map(|path| path.to_string_lossy().into_owned()).collect();
        if names.is_empty() { Err("no such folder".to_owned()) } else { Ok(names) }
    }
}

/// Compiles a text as `shop.toml`, with its layers by path, on a fixed date.
pub fn compile_example(spec: &str, layers: &[(&str, &str)]) -> Compiled {
    let texts = layers.iter().map(|(path, text)| (PathBuf::from(path), *text));
    let texts = Texts(texts.chain([(PathBuf::from(SPEC), spec)]).collect());
    let mut compiled = compile(Path::new(SPEC), &texts, EXAMPLE_DAY);
    compiled.try_templates();
    compiled
}

impl Example {
    /// Compiles the example.
    pub fn compile(&self) -> Compiled {
        let layers: Vec<_> = self.layers.iter().map(|(path, text)| (path.as_str(), text.as_str())).collect();
        compile_example(&self.spec, &layers)
    }
}

/// The messages of an example for people, or an empty text if it has no findings.
pub fn messages(example: &Example) -> String {
    let compiled = example.compile();
    let secrets = compiled.secrets();
    let options = Options { color: false, redact: &secrets };
    let text = report::human::render(&compiled.findings, &compiled.sources, &options);
    // The last line refers to the rule's page, where the reader is already.
    let end = text.rfind("\n\n").unwrap_or(text.len());
    format!("{}\n", text[..end].trim_end()).trim_start_matches('\n').to_owned()
}

/// The rule's level, as shown in lists.
pub fn level(rule: &Rule) -> &'static str {
    match (rule.enabled, rule.level) {
        (Enabled::Always, Level::Error) => "error, always",
        (Enabled::OptIn, _) => "allow",
        (_, Level::Warning) => "warn",
        (_, level) => level.name(),
    }
}

/// A table of all rules.
pub fn list() -> Table {
    let mut table = Table::with_header(["RULE", "GROUP", "LEVEL", "WHAT IT FINDS"]);
    for group in RuleGroup::iter() {
        for rule in Rule::all().filter(|rule| rule.group == group) {
            table.row([rule.name, group.name(), level(rule), rule.summary()]);
        }
    }
    table
}
