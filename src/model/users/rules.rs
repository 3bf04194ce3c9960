//! Reads and checks the rules of a declared user, and reports mistakes at the exact word.

use super::problem::{advise, shown};
use super::{UserSources, channels_open, judge};
use crate::diagnostic::{At, Diagnostic, Diagnostics, Sources, Span, builtin};
use crate::model::lower::perhaps_new;
use crate::servers::catalog::Modules;
use crate::servers::text;
use crate::servers::text::acl::{AclRule, SpannedRule, read_rules};
use crate::spec::{UserSpec, literal_secret};

/// The valid rules, in order. Each invalid one is a finding.
pub(super) fn read(
    from: &UserSources<'_>,
    user: &At<String>,
    spec: &UserSpec,
    findings: &mut Diagnostics,
) -> Vec<At<AclRule>> {
    let mut all: Vec<SpannedRule> = Vec::new();
    let mut places = Places::default();
    let mut broken = false;
    for text in spec.rules.iter().flat_map(|rules| &rules.value.0) {
        let offset = places.add(from.sources, text);
        let read = read_rules(&text.value);
        for error in read.errors {
            broken = true;
            let word = text.value.get(error.span.range()).unwrap_or_default();
            let title = format!("a rule of `{}` cannot be read: {}", user.value, error.problem);
            let finding =
                Diagnostic::new(builtin::INVALID_ACL, places.place(error.span.shifted(offset)), title);
            findings.push(advise(finding, error.problem, word, from.target));
        }
        all.extend(read.rules.into_iter().map(|rule| shifted(rule, offset)));
    }
    all.retain(|rule| {
        let literal = matches!(rule.rule, AclRule::AddPassword(_) | AclRule::RemovePassword(_));
        if literal {
            let what = format!("a password of `{}`", user.value);
            findings.push(literal_secret(At::new(what.as_str(), places.place(rule.span))));
        }
        !literal
    });
    let mut refused = refused(from, &all);
    // Modules have their own categories, and commands with a dot in their names.
    let has_modules = from.target.build.modules != Modules::NONE;
    let is_of_module = |one: &judge::Judged| match one.problem.unknown() {
        Some(("command", name)) => name.contains('.'),
        unknown => unknown.is_some(),
    };
    refused.retain(|one| !(has_modules && is_of_module(one)));
    refused.retain(|one| {
        let new = one.problem.unknown().filter(|_| from.target.is_unknown());
        findings.extend(new.map(|(what, name)| {
            perhaps_new(what, &At::new(name.to_owned(), places.place(one.span)), from.target)
        }));
        new.is_none()
    });
    for one in &refused {
        let title = format!(
            "{} refuses a rule of `{}`: {}",
            shown(from.target.engine, from.target.versions),
            user.value,
            one.problem
        );
        let mut finding = Diagnostic::new(builtin::INVALID_ACL, places.place(one.span), title);
        finding.help.extend(one.problem.help(from.target).into_iter().map(Into::into));
        finding.notes.extend(one.problem.note().map(str::to_owned));
        findings.push(finding);
    }
    if broken || !refused.is_empty() {
        // Partial rights must not be rendered; the findings prevent that anyway.
        all.retain(|rule| !refused.iter().any(|one| rule.span.range().contains(&(one.span.start as usize))));
    }
    all.into_iter().map(|rule| At::new(rule.rule, places.place(rule.span))).collect()
}

/// Why the first or the last of the versions refuses a rule. Valid rules must work on all of them.
fn refused(from: &UserSources<'_>, rules: &[SpannedRule]) -> Vec<judge::Judged> {
    let (target, open) = (from.target, channels_open(from));
    let first = judge::judge(rules, target, target.versions.first, open);
    if first.is_empty() { judge::judge(rules, target, target.versions.last, open) } else { first }
}

fn shifted(rule: SpannedRule, offset: u32) -> SpannedRule {
    let inner = rule.inner.into_iter().map(|span| span.shifted(offset)).collect();
    SpannedRule { rule: rule.rule, span: rule.span.shifted(offset), inner }
}

/// Several strings of the spec, joined, with the place of each.
#[derive(Default)]
struct Places {
    strings: Vec<(u32, u32, Option<u32>, Span)>,
    length: u32,
}

impl Places {
    /// Adds a string and returns its offset in the joined text.
    fn add(&mut self, sources: &Sources, text: &At<String>) -> u32 {
        let (offset, length) = (self.length, u32::try_from(text.value.len()).unwrap_or(u32::MAX));
        self.strings.push((offset, length, content(sources.slice(text.span), &text.value), text.span));
        self.length = offset.saturating_add(length).saturating_add(1);
        offset
    }

    /// The place in the spec: of the word, or of the whole string if it has escapes.
    fn place(&self, span: text::Span) -> Span {
        let last = self.strings.iter().rev().find(|(offset, ..)| *offset <= span.start);
        let Some(&(offset, length, content, literal)) = last else {
            // Cannot happen, because without a string there is no rule.
            return self.strings.first().map_or_else(none, |(.., literal)| *literal);
        };
        let Some(content) = content else { return literal };
        let within = |at: u32| literal.start + content + (at - offset).min(length);
        Span { source: literal.source, start: within(span.start), end: within(span.end.max(span.start)) }
    }
}

fn none() -> Span {
    Sources::span(Sources::default().add("", ""), 0..0)
}

/// Where the text begins in a literal, if it has no escapes.
fn content(literal: &str, text: &str) -> Option<u32> {
    let quotes = ["\"\"\"\r\n", "\"\"\"\n", "'''\r\n", "'''\n", "\"\"\"", "'''", "\"", "'"];
    let quote = quotes.into_iter().find(|quote| literal.starts_with(quote))?;
    let close = quote.trim_end();
    let inner = literal.strip_prefix(quote)?.strip_suffix(close)?;
    if inner == text { u32::try_from(quote.len()).ok() } else { None }
}
