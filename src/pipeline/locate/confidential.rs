//! Keeps the values of env files and Secrets out of messages.
//!
//! Rules quote values in their canonical form and calculate with them, so searching for a value is not enough. A finding
//! that touches one keeps only the words that cannot be a value.

use std::collections::BTreeSet;
use std::path::Path;

use crate::diagnostic::{Diagnostic, Help, MASK, Provenance, Rule, Sources, Span, Suggestion, builtin};
use crate::import::kind::is_directive;
use crate::import::{ExistingServer, Stack};
use crate::servers::catalog::{Engine, memcached, sentinel};
use crate::spec::secrets::mentions_secret;

/// Addresses that advice names, whatever the input says.
const WELL_KNOWN_ADDRESSES: [&str; 2] = ["127.0.0.1", "0.0.0.0"];

#[derive(Default)]
pub(super) struct ConfidentialValues {
    /// The settings that have such a value. Passwords are not among them, because rules only see references to those.
    settings: BTreeSet<String>,
    /// The words of those values, in lower case.
    value_words: BTreeSet<String>,
    server_names: BTreeSet<String>,
}

impl ConfidentialValues {
    pub(super) fn new(stack: &Stack) -> Self {
        let names =
            stack.servers.iter().flat_map(|server| [server.name(), server.path().display().to_string()]);
        let mut values = ConfidentialValues { server_names: names.collect(), ..Self::default() };
        for (id, _) in stack.sources.with_ids().filter(|(_, source)| source.is_mapped()) {
            let text = stack.sources.mapped_source(id);
            if !text.has(Provenance::Confidential) {
                continue;
            }
            for line in crate::import::format::code_lines(&text).filter(|line| !mentions_secret(line)) {
                let is_confidential = |word: &&str| text.slice_ref(word).has(Provenance::Confidential);
                let mut line_words = words(line).skip_while(|word| *word == "sentinel");
                let name = line_words.next().unwrap_or_default();
                for word in line_words.filter(is_confidential) {
                    values.settings.insert(name.to_ascii_lowercase());
                    if !["yes", "no"].contains(&word) {
                        values.value_words.insert(word.to_ascii_lowercase());
                    }
                }
            }
        }
        values.value_words.retain(|word| !values.server_names.contains(word));
        values
    }

    /// The spans of the diagnostic must not be resolved yet.
    pub(super) fn remove_from(
        &self,
        diagnostic: &mut Diagnostic,
        server: Option<&ExistingServer>,
        sources: &Sources,
    ) {
        // Readers word these, and never quote confidential text.
        if diagnostic.rule == builtin::PARTLY_CHECKED {
            return;
        }
        let spans: Vec<Span> = diagnostic.spans().collect();
        let mut filter = Filter { values: self, hidden_words: BTreeSet::new(), public_text: String::new() };
        let mut is_touched = server.is_some_and(|server| has_variable_runtime(server, &spans, sources));
        for span in &spans {
            for part in sources.mapped(sources.line_span(*span)).parts() {
                if part.has(Provenance::Confidential) {
                    is_touched = true;
                    filter.hidden_words.extend(words(&part).map(str::to_lowercase));
                } else {
                    filter.public_text.push_str(&part);
                }
            }
        }
        if is_touched {
            diagnostic.fix = None;
        }
        filter.apply(diagnostic, is_touched);
    }

    /// A path below a confidential directory counts too.
    fn is_value(&self, word: &str) -> bool {
        Path::new(word).ancestors().filter_map(Path::to_str).any(|path| self.value_words.contains(path))
    }

    /// Whether a sentence has such a value, or names its setting.
    fn appear_in(&self, text: &str) -> bool {
        let mut quoted_words = text.split('`').skip(1).step_by(2).flat_map(words);
        quoted_words.any(|word| self.settings.contains(word))
            || words(text).any(|word| self.is_value(&word.to_ascii_lowercase()))
    }
}

/// Whether a finding points at a port, limit or mount that a variable of an env file sets. These are plain numbers and
/// paths by now, so only their source text shows it.
fn has_variable_runtime(server: &ExistingServer, spans: &[Span], sources: &Sources) -> bool {
    let Some(runtime) = &server.runtime else { return false };
    let limits = [runtime.memory_limit, runtime.open_files_limit].into_iter().flatten();
    // The volumes that an image declares are located at its name.
    let is_image = |span| runtime.image.is_some_and(|image| image.span == span);
    let ports = runtime.ports.iter().map(|port| port.span);
    let values =
        limits.map(|limit| limit.span).chain(ports).chain(runtime.mounts.iter().map(|mount| mount.span));
    let references = values
        .filter(|span| spans.contains(span) && !is_image(*span))
        .flat_map(|span| sources.slice(span).split('$').skip(1));
    references
        .filter_map(|reference| words(reference).next()?.split(['-', '.', '/']).next())
        .any(|name| sources.confidential_variables.contains(name))
}

/// Whether a suggestion has no number, or the one that the rule's page suggests too.
fn is_constant(suggestion: &Suggestion, rule: &Rule) -> bool {
    let Suggestion::Set { name, value } = suggestion else { return false };
    let value = value.to_toml();
    !value.contains(|c: char| c.is_ascii_digit() || c == '/')
        || rule.page.contains(&format!("`{name} = {value}`"))
}

/// What one finding may say.
struct Filter<'a> {
    values: &'a ConfidentialValues,
    /// The confidential words on the lines that it points at, in lower case.
    hidden_words: BTreeSet<String>,
    /// The rest of those lines.
    public_text: String,
}

impl Filter<'_> {
    fn apply(&self, diagnostic: &mut Diagnostic, is_touched: bool) {
        let original = diagnostic.clone();
        let is_suspect = |text: &str| is_touched || self.values.appear_in(text);
        let is_safe = |text: &str| !is_suspect(text) || self.mask(text).is_some_and(|masked| masked == text);
        if is_suspect(&diagnostic.title) {
            let summary = || diagnostic.rule.summary().to_owned();
            diagnostic.title = self.mask(&diagnostic.title).unwrap_or_else(summary);
        }
        diagnostic.label.take_if(|label| !is_safe(label));
        diagnostic.notes.retain(|note| is_safe(note));
        for related in diagnostic.related.iter_mut().filter(|related| !is_safe(&related.label)) {
            related.label = self.mask(&related.label).unwrap_or_default();
        }
        // A suggested value may be calculated from a confidential one.
        let is_calculated = |help: &Help| {
            is_touched
                && help
                    .suggestion
                    .as_ref()
                    .is_some_and(|suggestion| !is_constant(suggestion, diagnostic.rule))
        };
        diagnostic.help.retain(|help| is_safe(&help.text) && !is_calculated(help));
        if *diagnostic != original {
            diagnostic.notes.push("values from env files and Secrets are not shown".to_owned());
            if diagnostic.help.is_empty() {
                diagnostic.help.push(format!("see `cachewright explain {}`", diagnostic.rule.name).into());
            }
        }
    }

    /// Masks numbers, paths and quoted text. `None` if a confidential word is left: masking it in prose would give it away.
    fn mask(&self, text: &str) -> Option<String> {
        let mut parts = Vec::new();
        for (part, is_quoted) in text.split('`').zip([false, true].into_iter().cycle()) {
            if is_quoted {
                let is_public = self.values.server_names.contains(part)
                    || words(part).next().is_some() && words(part).all(|word| self.is_public(word));
                parts.push(if is_public { part } else { MASK }.to_owned());
                continue;
            }
            let prose = self.mask_numbers_and_paths(part);
            let is_hidden =
                |word: String| self.hidden_words.contains(&word) || self.values.value_words.contains(&word);
            if words(&prose).any(|word| is_hidden(word.to_lowercase()) && !self.is_public(word)) {
                return None;
            }
            parts.push(prose);
        }
        Some(parts.join("`"))
    }

    /// Keeps versions, and numbers that the excerpt shows anyway.
    fn mask_numbers_and_paths<'t>(&self, prose: &'t str) -> String {
        let mut previous = "";
        let mask = |word: &'t str| {
            let is_version = Engine::ALL.iter().any(|engine| engine.title() == previous);
            previous = word;
            let is_hidden =
                |part: &str| part.contains(|c: char| c.is_ascii_digit() || c == '/') && !self.is_public(part);
            let punctuation = &word[word.trim_end_matches([',', ':', ';']).len()..];
            if !is_version && words(word).any(is_hidden) {
                [MASK, punctuation].concat()
            } else {
                word.to_owned()
            }
        };
        prose.split(' ').map(mask).collect::<Vec<_>>().join(" ")
    }

    fn is_public(&self, word: &str) -> bool {
        is_directive(word)
            || WELL_KNOWN_ADDRESSES.contains(&word) && !self.values.is_value(word)
            || word.len() > 1 && memcached::option(word).is_some()
            || sentinel::directive(Engine::Redis, word).is_some()
            || words(&self.public_text).any(|public| public == word)
    }
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|c: char| !c.is_alphanumeric() && !"-_./".contains(c));
    words.map(|word| word.trim_matches(['-', '.']).trim_end_matches('/')).filter(|word| !word.is_empty())
}
