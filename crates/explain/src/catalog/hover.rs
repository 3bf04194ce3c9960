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
    let text_if = |text: String, condition: bool| if condition { text } else { String::new() };
    let availability = describe_availability(directive, scope);
    paragraph([
        ("", directive.about.to_owned()),
        (
            "",
            text_if(
                format!("In {} {availability}", scope.engine.title()),
                !availability.starts_with("all of"),
            ),
        ),
        ("Value: ", describe_by_version(directive, scope, value)),
        ("Default: ", describe_default(directive, scope)),
        ("", text_if("Needs a restart".to_owned(), directive.revisions.iter().all(|facts| !facts.runtime))),
        ("", owner_note(directive.owner, directive.from_spec)),
        ("", text_if(SECRET_NOTE.to_owned(), directive.secret)),
    ])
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
            let from = from.unwrap_or("the spec");
            format!("It follows from {from}; `{{ override = … }}` sets another value")
        }
        SettingOwner::Operator | SettingOwner::Server => String::new(),
    }
}

/// A directive of sentinel.conf, in the engines that have it.
pub(crate) fn sentinel_hover(in_engines: &[(&'static SentinelDirective, VersionScope)]) -> String {
    let Some((first, _)) = in_engines.first() else { return String::new() };
    let newest = |directive: &'static SentinelDirective, scope: VersionScope| {
        directive.revisions_in(scope.versions).last()
    };
    let facts = in_engines.iter().find_map(|(directive, scope)| newest(directive, *scope));
    let availability = in_engines.iter().filter_map(|(directive, scope)| {
        Some(format!("In {} {}", scope.engine.title(), availability(directive, *scope)?))
    });
    paragraph([
        ("", first.about.to_owned()),
        ("", availability.collect::<Vec<_>>().join("; ")),
        ("Value: ", facts.map(describe_arguments).unwrap_or_default()),
        ("Default: ", inline_code(facts.and_then(|facts| facts.default))),
        ("", if first.secret { SECRET_NOTE.to_owned() } else { String::new() }),
    ])
}

/// An option of memcached.
pub(crate) fn option_hover(option: &'static MemcachedOption, scope: VersionScope) -> String {
    let when = availability(option, scope);
    paragraph([
        ("", option.about.to_owned()),
        ("", when.map_or(String::new(), |when| format!("In memcached {when}"))),
        (
            "Value: ",
            describe_by_version(option, scope, |facts| match &facts.value {
                OptionValue::Switch => String::new(),
                value => super::memcached::long_description(value),
            }),
        ),
        ("Default: ", describe_by_version(option, scope, |facts| inline_code(facts.default))),
        ("", owner_note(option.owner, option.from_spec)),
    ])
}

/// The parts that are not empty, as sentences.
fn paragraph<const N: usize>(parts: [(&str, String); N]) -> String {
    let parts = parts.into_iter().filter(|(_, text)| !text.is_empty());
    let sentences = parts.map(|(label, text)| {
        let text = text.replace('\n', "; ");
        let mut letters = text.chars();
        match letters.next() {
            Some(first) if label.is_empty() => format!("{}{}.", first.to_uppercase(), letters.as_str()),
            _ => format!("{label}{text}."),
        }
    });
    sentences.collect::<Vec<_>>().join(" ")
}
