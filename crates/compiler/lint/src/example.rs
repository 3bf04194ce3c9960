//! Extracts the examples from the page of a rule, `docs/rules/NAME.md`, so that tests can run them.
//!
//! The last `toml` block of a page is a spec that violates the rule, and the last `diff` block is the fix. A rule for
//! existing servers has a `yaml`, `ini` or `conf` block instead of the spec.

use cachewright_diagnostic::{Diagnostics, Rule, Tag};

/// Removes the findings of the rules about omissions, except for the rule that an example is about. The example can then show only
/// what matters for its own rule.
pub fn ignore_omissions(diagnostics: &mut Diagnostics, subject: Option<&Rule>) {
    diagnostics.retain_mut(|found| Some(found.rule) == subject || !found.rule.has_tag(Tag::Unstated));
}

/// The files on a rule's page.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Example {
    /// The spec, which is called `shop.toml`. Empty if the example is about existing servers.
    pub spec: String,
    /// Other files: path and text.
    pub layers: Vec<(String, String)>,
    /// The rule whose page has it.
    pub rule: &'static Rule,
}

impl Example {
    /// The files as they are on the rule's page. They violate this rule and no other, apart from
    /// [omissions](ignore_omissions).
    pub fn failing(rule: &'static Rule) -> Self {
        Example::read(rule, example_block(rule))
    }

    /// The same files after the fix.
    pub fn passing(rule: &'static Rule) -> Self {
        Example::read(rule, &apply_diff(example_block(rule), last_code_block(rule, "diff")))
    }

    /// Whether it is about a spec, rather than about existing servers.
    pub fn is_spec(&self) -> bool {
        !self.spec.is_empty()
    }

    /// The files other than the spec, as `(path, text)`.
    pub fn files(&self) -> Vec<(&str, &str)> {
        self.layers.iter().map(|(path, text)| (path.as_str(), text.as_str())).collect()
    }

    /// Reads a block. If it has several files, each begins with a comment that contains only its path.
    fn read(rule: &'static Rule, block: &str) -> Self {
        let mut spec = String::new();
        let mut layers: Vec<(String, String)> = Vec::new();
        for line in block.split_inclusive('\n') {
            // Lines belong to the file that was started last, and before the first header to the spec.
            let text = layers.last_mut().map_or(&mut spec, |(_, text)| text);
            match file_header(line) {
                // The spec comes first and already has a name.
                Some("shop.toml") => {}
                Some(path) => {
                    // Skip the empty line between two files.
                    text.truncate(text.trim_end().len() + 1);
                    layers.push((path.to_owned(), String::new()));
                }
                None => text.push_str(line),
            }
        }
        Example { spec, layers, rule }
    }
}

/// The path in a line that starts a new file of a block, such as `# compose.yaml`.
fn file_header(line: &str) -> Option<&str> {
    let comment = line.trim_end().strip_prefix("# ")?;
    let is_path = (comment.contains('.') || comment == "Dockerfile") && !comment.contains(' ');
    is_path.then_some(comment)
}

fn example_block(rule: &Rule) -> &'static str {
    let blocks = ["toml", "yaml", "ini", "conf"].map(|language| last_code_block(rule, language));
    blocks.into_iter().find(|block| !block.is_empty()).unwrap_or_default()
}

fn last_code_block(rule: &Rule, language: &str) -> &'static str {
    let start = format!("\n```{language}\n");
    let block = rule.page.rsplit_once(&start).and_then(|(_, rest)| rest.split_once("```\n"));
    block.map_or_default(|(block, _)| block)
}

/// Applies a diff without line numbers. Each line that it keeps (` `) or removes (`-`) is searched for after the
/// previous one, and the text in between is copied. Empty lines mark omitted parts.
fn apply_diff(text: &str, diff: &str) -> String {
    let lines: Vec<&str> = text.split_inclusive('\n').collect();
    let mut rest = &lines[..];
    let mut out = String::new();
    for line in diff.split_inclusive('\n').filter(|line| *line != "\n") {
        let (sign, line) = line.split_at(1);
        if sign == "+" {
            out.push_str(line);
            continue;
        }
        let index = rest.iter().position(|other| *other == line);
        let index = index.unwrap_or_else(|| panic!("the example does not have this line there: {line}"));
        out.extend(rest[..index].iter().copied());
        if sign == " " {
            out.push_str(line);
        }
        rest = &rest[index + 1..];
    }
    out.extend(rest.iter().copied());
    out
}
