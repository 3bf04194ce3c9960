//! Keeps the values of env files and Secrets out of messages.
//!
//! Rules quote values in their canonical form and calculate with them, so searching for a value is not enough. A finding
//! that touches one keeps only the words that cannot be a value.

use std::collections::BTreeSet;

use cachewright_diagnostic::{
    Diagnostic, MASK, MappedText, Provenance, Rule, Sources, Span, Suggestion, TaintedWords, builtin,
};
use cachewright_servers::catalog::Engine;
use cachewright_servers::text::conf::ConfDoc;

use crate::kind::is_setting_name;
use crate::unknown_values::is_password;
use crate::{ExistingServer, Stack};

/// Words that messages name, whatever the input says.
const WELL_KNOWN_WORDS: [&str; 5] = ["PASSWORD", "0", "1", "127.0.0.1", "0.0.0.0"];
/// A longer one mostly quotes the input, and masking is not linear.
const MAX_SENTENCE_BYTES: usize = 1000;

#[derive(Default)]
pub(super) struct ConfidentialValues {
    /// The settings that have such a value. Passwords are not among them, because rules only see references to those.
    settings: BTreeSet<String>,
    /// The words of those values, in lower case.
    value_words: BTreeSet<String>,
    /// Rules join and normalize paths, so these are recognized by their parts.
    path_parts: TaintedWords,
    server_names: BTreeSet<String>,
}

impl ConfidentialValues {
    pub(super) fn new(stack: &Stack) -> Self {
        let names =
            stack.servers.iter().flat_map(|server| [server.name(), server.path().display().to_string()]);
        let mut values = ConfidentialValues {
            server_names: names.collect(),
            path_parts: stack.sources.tainted_words.clone(),
            ..Self::default()
        };
        for (id, _) in stack.sources.with_ids().filter(|(_, source)| source.is_mapped()) {
            let text = stack.sources.mapped_source(id);
            if text.has(Provenance::Confidential) {
                values.add(&text);
            }
        }
        values.value_words.retain(|word| !values.server_names.contains(word));
        values
    }

    fn add(&mut self, config: &MappedText) {
        for (_, line) in ConfDoc::parse(config.as_str()).directives() {
            let name = line.setting_name();
            let args = line.args.iter().enumerate().filter(|(index, arg)| !is_password(&name, *index, arg));
            // In memcached's `--name=value`, the value is a part of the first word.
            for arg in args.map(|(_, arg)| arg).chain([&line.name]) {
                let written = config.slice(arg.span.range());
                if written.has(Provenance::Confidential) {
                    let value =
                        MappedText::new(arg.to_string_lossy(), written.span(), Provenance::Confidential);
                    self.settings.extend(words(&name).find(|word| *word != "sentinel").map(str::to_owned));
                    self.value_words.extend(hideable_words(&value));
                    self.path_parts.record(&value);
                }
            }
        }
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
        // A sentinel's deployments are named after its primaries.
        diagnostic.owner.take_if(|owner| {
            !self.server_names.contains(owner.name())
                && (self.appear_in(owner.name()) || self.path_parts.appear_in(owner.name()))
        });
        let spans: Vec<Span> = diagnostic.spans().collect();
        let mut filter = Filter {
            values: self,
            rule: diagnostic.rule,
            hidden_words: BTreeSet::new(),
            public_text: String::new(),
        };
        let mut is_touched = server.is_some_and(|server| has_variable_runtime(server, &spans, sources));
        for span in &spans {
            for part in sources.mapped(sources.line_span(*span)).parts() {
                if part.has(Provenance::Confidential) {
                    is_touched = true;
                    filter.hidden_words.extend(hideable_words(&part));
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

    fn is_value(&self, word: &str) -> bool {
        self.value_words.contains(&word.to_lowercase())
            || word.contains('/') && self.path_parts.appear_in(word)
    }

    /// Whether a sentence has such a value, or names its setting.
    fn appear_in(&self, text: &str) -> bool {
        let mut quoted_words = text.split('`').skip(1).step_by(2).flat_map(words);
        quoted_words.any(|word| self.settings.contains(word))
            || words(text).any(|word| self.is_value(word))
            || text.split_once('/').is_some_and(|(_, path)| self.path_parts.appear_in(path))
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

/// What one finding may say.
struct Filter<'a> {
    values: &'a ConfidentialValues,
    rule: &'static Rule,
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
        diagnostic.help.retain_mut(|help| {
            if is_suspect(&help.text) {
                help.text = self.mask(&help.text).unwrap_or_default();
            }
            if help.text == format!("did you mean `{MASK}`?") {
                "correct its spelling".clone_into(&mut help.text);
            }
            let is_useful = !help.text.is_empty();
            let hidden = help.suggestion.take_if(|suggestion| self.may_reveal(suggestion, is_touched));
            if let Some(Suggestion::Set { name, .. } | Suggestion::SetSentinel { name, .. }) = hidden {
                help.text = format!("{}: change `{name}`", help.text);
            }
            is_useful
        });
        if *diagnostic != original {
            diagnostic.notes.push("values from env files and Secrets are not shown".to_owned());
        }
    }

    /// A suggested number or path may be calculated from a confidential one, unless the rule's page suggests it too.
    fn may_reveal(&self, suggestion: &Suggestion, is_touched: bool) -> bool {
        match suggestion {
            Suggestion::SetSentinel { primary, .. } => is_touched || self.values.appear_in(primary),
            Suggestion::Set { name, value } => {
                let value = value.to_toml();
                !self.rule.page.contains(&format!("`{name} = {value}`"))
                    && (is_touched && is_number_or_path(&value) || self.values.appear_in(&value))
            }
        }
    }

    /// Masks numbers, paths and quoted text. `None` if a confidential word is left: masking it in prose would give it away.
    fn mask(&self, text: &str) -> Option<String> {
        if text.len() > MAX_SENTENCE_BYTES {
            return None;
        }
        let mut parts = Vec::new();
        for (part, is_quoted) in text.split('`').zip([false, true].into_iter().cycle()) {
            if is_quoted {
                let is_public = self.values.server_names.contains(part)
                    || words(part).next().is_some() && words(part).all(|word| self.is_public(word))
                    || self.is_in_page(&format!("`{part}`")) && !words(part).any(|word| self.is_hidden(word));
                parts.push(if is_public { part } else { MASK }.to_owned());
                continue;
            }
            let prose = self.mask_numbers_and_paths(part);
            let prose_words: Vec<&str> = words(&prose).collect();
            // A host may be called `redis` or `primary`, which the rule's own wording has too.
            let is_wording = |word: &str| {
                is_product(word)
                    || prose_words
                        .windows(2)
                        .any(|pair| pair.contains(&word) && self.is_in_page(&pair.join(" ")))
            };
            let is_path_part = |word: &str| part.contains('/') && self.values.path_parts.appear_in(word);
            if prose_words.iter().any(|word| {
                (self.is_hidden(word) || is_path_part(word)) && !self.is_public(word) && !is_wording(word)
            }) {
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
            let is_version = is_product(previous);
            previous = word;
            let is_hidden = |part: &str| is_number_or_path(part) && !self.is_public(part);
            let punctuation = &word[word.trim_end_matches([',', ':', ';']).len()..];
            if !is_version && words(word).any(is_hidden) {
                [MASK, punctuation].concat()
            } else {
                word.to_owned()
            }
        };
        prose.split(' ').map(mask).collect::<Vec<_>>().join(" ")
    }

    fn is_hidden(&self, word: &str) -> bool {
        self.hidden_words.contains(&word.to_lowercase()) || self.values.is_value(word)
    }

    fn is_in_page(&self, phrase: &str) -> bool {
        !is_number_or_path(phrase) && self.rule.page.contains(phrase)
    }

    /// Compose's `1g` is printed as `1gb`.
    fn is_public(&self, word: &str) -> bool {
        is_setting_name(word)
            || WELL_KNOWN_WORDS.contains(&word) && !self.is_hidden(word)
            || words(&self.public_text).any(|public| public == word || word.strip_suffix('b') == Some(public))
    }
}

fn is_product(word: &str) -> bool {
    word == "Sentinel" || Engine::ALL.iter().any(|engine| engine.title() == word)
}

fn is_number_or_path(text: &str) -> bool {
    text.contains(|c: char| c.is_ascii_digit() || c == '/')
}

/// In lower case, without the words that any message may have.
fn hideable_words(value: &str) -> impl Iterator<Item = String> {
    words(value)
        .map(str::to_lowercase)
        .filter(|word| !matches!(word.as_str(), "yes" | "no" | "on" | "off") && !is_setting_name(word))
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|c: char| !c.is_alphanumeric() && !"-_./".contains(c));
    words.map(|word| word.trim_matches(['-', '.']).trim_end_matches('/')).filter(|word| !word.is_empty())
}
