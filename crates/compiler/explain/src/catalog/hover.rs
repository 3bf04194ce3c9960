//! What an editor shows about a setting, in one paragraph: what it does, which versions have it, its value and default.

use cachewright_servers::catalog::memcached::{MemcachedOption, OptionValue};
use cachewright_servers::catalog::sentinel::SentinelDirective;
use cachewright_servers::catalog::{Directive, DirectiveFacts, SettingOwner, ValueKind};

use super::directive::{describe_availability, describe_default};
use super::page::inline_code;
use super::periods::{availability, describe_by_version};
use super::sentinel::describe_arguments;
use super::{VersionScope, kinds};

/// A directive of redis.conf or valkey.conf.
pub(crate) fn directive_hover(directive: &'static Directive, scope: VersionScope) -> String {
    let mut text = Paragraph::default();
    text.sentence(directive.about);
    let availability = describe_availability(directive, scope);
    // The text is "all of Redis …" if every version has the directive, which needs no mention.
    if !availability.starts_with("all of") {
        text.sentence(&format!("In {} {availability}", scope.engine.title()));
    }
    text.labeled("Value", &describe_by_version(directive, scope, value));
    text.labeled("Default", &describe_default(directive, scope));
    if directive.revisions.iter().all(|facts| !facts.runtime) {
        text.sentence("Needs a restart");
    }
    text.sentence(&owner_note(directive.owner, directive.from_spec));
    if directive.secret {
        text.sentence(SECRET_NOTE);
    }
    text.finish()
}

/// For settings whose value must not be in the spec.
const SECRET_NOTE: &str = "A secret: write `{ env = \"NAME\" }` or `{ file = \"/path\" }`";

/// Empty for booleans and enums, whose values the editor already suggests.
fn value(facts: &'static DirectiveFacts) -> String {
    match &facts.kind {
        ValueKind::Bool | ValueKind::Enum(_) => String::new(),
        kind => kinds::long_description(kind),
    }
}

fn owner_note(owner: SettingOwner, from: Option<&str>) -> String {
    match owner {
        SettingOwner::Ours => {
            format!("Set by cachewright, from {}", from.unwrap_or("the spec"))
        }
        SettingOwner::Operator | SettingOwner::Server => String::new(),
    }
}

/// A directive of sentinel.conf, in the engines that have it.
pub(crate) fn sentinel_hover(in_engines: &[(&'static SentinelDirective, VersionScope)]) -> String {
    let Some((first, _)) = in_engines.first() else { return String::new() };
    let newest_facts =
        in_engines.iter().find_map(|(directive, scope)| directive.revisions_in(scope.versions).last());
    let availability = in_engines.iter().filter_map(|(directive, scope)| {
        Some(format!("In {} {}", scope.engine.title(), availability(directive, *scope)?))
    });

    let mut text = Paragraph::default();
    text.sentence(first.about);
    text.sentence(&availability.collect::<Vec<_>>().join("; "));
    if let Some(facts) = newest_facts {
        text.labeled("Value", &describe_arguments(facts));
        text.labeled("Default", &inline_code(facts.default));
    }
    if first.secret {
        text.sentence(SECRET_NOTE);
    }
    text.finish()
}

/// An option of memcached.
pub(crate) fn option_hover(option: &'static MemcachedOption, scope: VersionScope) -> String {
    let value = describe_by_version(option, scope, |facts| match &facts.value {
        OptionValue::Switch => String::new(),
        value => super::memcached::long_description(value),
    });

    let mut text = Paragraph::default();
    text.sentence(option.about);
    if let Some(versions) = availability(option, scope) {
        text.sentence(&format!("In memcached {versions}"));
    }
    text.labeled("Value", &value);
    text.labeled("Default", &describe_by_version(option, scope, |facts| inline_code(facts.default)));
    text.sentence(&owner_note(option.owner, option.from_spec));
    text.finish()
}

/// Collects sentences. Empty texts are skipped.
#[derive(Default)]
struct Paragraph {
    sentences: Vec<String>,
}

impl Paragraph {
    /// Adds `text` with a capital first letter and a period.
    fn sentence(&mut self, text: &str) {
        let mut letters = text.chars();
        if let Some(first) = letters.next() {
            self.sentences.push(format!("{}{}.", first.to_uppercase(), letters.as_str()));
        }
    }

    /// Adds `LABEL: TEXT.`
    fn labeled(&mut self, label: &str, text: &str) {
        if !text.is_empty() {
            self.sentences.push(format!("{label}: {text}."));
        }
    }

    /// Joins everything into one line. A text has several lines if it differs between versions.
    fn finish(self) -> String {
        self.sentences.join(" ").replace('\n', "; ")
    }
}
