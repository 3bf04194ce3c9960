//! Reads and checks the rules of a declared user, and reports mistakes at the exact word.
//!
//! A user's `rules` can be several strings. They are validated as one list, because earlier rules decide whether
//! later ones are allowed. So the offsets of parsed rules count in the *joined text* of all strings, and
//! `RuleSourceMap` maps them back to the spec.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Sources, Span, Spanned, builtin};
use cachewright_servers::catalog::{Modules, Target, module};
use cachewright_servers::text;
use cachewright_servers::text::acl::{AclRule, SpannedRule, read_rules};

use crate::lower::unverified_name;
use crate::lower::users::UserInputs;
use crate::spec::{UserSpec, literal_secret_error};
use crate::users::problem::{add_syntax_help, product_version};
use crate::users::validate;

/// Returns the user's valid ACL rules in order, and reports each invalid one.
pub(super) fn parse_and_validate(
    inputs: &UserInputs<'_>,
    user: &Spanned<String>,
    spec: &UserSpec,
    diagnostics: &mut Diagnostics,
) -> Vec<Spanned<AclRule>> {
    let mut parsed_rules: Vec<SpannedRule> = Vec::new();
    let mut source_map = RuleSourceMap::default();

    for text in spec.rules.iter().flat_map(|rules| &rules.value.0) {
        let offset = source_map.add(inputs.sources, text);
        let read = read_rules(&text.value);
        for error in read.errors {
            let word = text.value.get(error.span.range()).unwrap_or_default();
            let title = format!("a rule of `{}` cannot be read: {}", user.value, error.kind);
            let diagnostic = Diagnostic::new(
                builtin::INVALID_ACL,
                source_map.spec_span(error.span.shifted(offset)),
                title,
            );
            diagnostics.push(add_syntax_help(diagnostic, error.kind, word, inputs.target));
        }
        parsed_rules.extend(read.rules.into_iter().map(|rule| shifted(rule, offset)));
    }

    // A spec must not contain passwords, only references to them.
    parsed_rules.retain(|rule| {
        let literal = matches!(rule.rule, AclRule::AddPassword(_) | AclRule::RemovePassword(_));
        if literal {
            let noun = format!("a password of `{}`", user.value);
            diagnostics
                .push(literal_secret_error(Spanned::new(noun.as_str(), source_map.spec_span(rule.span))));
        }
        !literal
    });

    let context = RuleContext {
        target: inputs.target,
        is_managed: inputs.platform.is_managed(),
        all_channels_by_default: inputs.dialect.channels_open,
    };
    keep_valid(parsed_rules, user, context, |range| source_map.spec_span(range), diagnostics)
}

/// What decides whether a server accepts a rule.
#[derive(Clone, Copy)]
pub struct RuleContext<'a> {
    pub target: &'a Target,
    /// Whether it runs on a managed service, which has modules built in.
    pub is_managed: bool,
    pub all_channels_by_default: bool,
}

/// Returns the rules that the server accepts, and reports the others. `to_span` maps a rule's offsets to its file.
///
/// A rule with an unknown name is kept if a module may add that name. It is also kept, and reported as unverified, if
/// the version is newer than our catalog of commands.
pub fn keep_valid(
    mut parsed_rules: Vec<SpannedRule>,
    user: &str,
    context: RuleContext<'_>,
    to_span: impl Fn(text::ByteRange) -> Span,
    diagnostics: &mut Diagnostics,
) -> Vec<Spanned<AclRule>> {
    let target = context.target;
    let mut rejected = rejected_rules(context, &parsed_rules);

    // The catalog lacks the commands of modules, so rules for them are not errors.
    let mut with_modules = *target;
    if context.is_managed {
        let engine_modules = module::all().iter().filter(|known| known.engine == target.engine);
        with_modules.build.modules = Modules::from_names(engine_modules.map(|known| known.name.as_str()));
    }
    rejected.retain(|rejection| !rejection.problem.may_be_from_module(&with_modules));

    // A version that is newer than the catalog may have commands and categories that we do not know.
    if target.is_newer_than_catalog() {
        rejected.retain(|rejection| {
            let Some((noun, name)) = rejection.problem.unknown_kind_and_name() else { return true };
            let name = Spanned::new(name.to_owned(), to_span(rejection.span));
            diagnostics.push(unverified_name(noun, &name, target));
            false
        });
    }

    for rejection in &rejected {
        let title = format!(
            "{} refuses a rule of `{user}`: {}",
            product_version(target.engine, target.versions),
            rejection.problem
        );
        let mut diagnostic = Diagnostic::new(builtin::INVALID_ACL, to_span(rejection.span), title);
        diagnostic.help.extend(rejection.problem.help(target).into_iter().map(Into::into));
        diagnostic.notes.extend(rejection.problem.note().map(str::to_owned));
        diagnostics.push(diagnostic);
    }

    // Drop each rule that contains a rejection, and so a whole selector if one of its rules is rejected. The errors
    // above keep these partial permissions from being rendered.
    parsed_rules.retain(|rule| {
        !rejected.iter().any(|rejection| rule.span.range().contains(&(rejection.span.start as usize)))
    });
    parsed_rules.into_iter().map(|rule| Spanned::new(rule.rule, to_span(rule.span))).collect()
}

/// The rules that the oldest target version rejects or, if it accepts all, those that the newest one rejects.
fn rejected_rules(context: RuleContext<'_>, rules: &[SpannedRule]) -> Vec<validate::RejectedRule> {
    let RuleContext { target, all_channels_by_default, .. } = context;
    let first = validate::validate_rules(rules, target, target.versions.first, all_channels_by_default);
    if first.is_empty() {
        validate::validate_rules(rules, target, target.versions.last, all_channels_by_default)
    } else {
        first
    }
}

fn shifted(rule: SpannedRule, offset: u32) -> SpannedRule {
    let inner = rule.selector_rule_spans.into_iter().map(|span| span.shifted(offset)).collect();
    SpannedRule { rule: rule.rule, span: rule.span.shifted(offset), selector_rule_spans: inner }
}

/// Maps offsets in a user's concatenated rule strings back to spans in the spec.
#[derive(Default)]
struct RuleSourceMap {
    strings: Vec<RuleString>,
    /// The length of the joined text so far.
    length: u32,
}

/// One string of a user's `rules`.
#[derive(Clone, Copy)]
struct RuleString {
    /// Where it starts in the joined text.
    offset: u32,
    length: u32,
    /// The span of its literal in the spec, including the quotes.
    literal: Span,
    /// Where the content starts in the literal. `None` if the literal has escapes.
    content_offset: Option<u32>,
}

impl RuleSourceMap {
    /// Adds a string and returns its offset in the joined text.
    fn add(&mut self, sources: &Sources, text: &Spanned<String>) -> u32 {
        let offset = self.length;
        let length = u32::try_from(text.value.len()).unwrap_or(u32::MAX);
        let content_offset = content_offset(sources.slice(text.span), &text.value);
        self.strings.push(RuleString { offset, length, literal: text.span, content_offset });
        // One more for a separator, so that the end of this string is not the start of the next.
        self.length = offset.saturating_add(length).saturating_add(1);
        offset
    }

    /// The span in the spec: of the word, or of the whole string if it has escapes.
    fn spec_span(&self, span: text::ByteRange) -> Span {
        let containing = self.strings.iter().rfind(|string| string.offset <= span.start);
        let Some(&RuleString { offset, length, literal, content_offset }) = containing else {
            // Cannot happen, because without a string there is no rule.
            return Span::default();
        };
        let Some(content_offset) = content_offset else { return literal };
        let to_spec_offset = |position: u32| literal.start + content_offset + (position - offset).min(length);
        Span {
            source: literal.source,
            start: to_spec_offset(span.start),
            end: to_spec_offset(span.end.max(span.start)),
        }
    }
}

/// The offset of `text` in its quoted string literal. `None` if the literal has escapes, because positions then differ.
fn content_offset(literal: &str, text: &str) -> Option<u32> {
    // TOML's opening quotes, longest first. A line break right after triple quotes is not part of the string.
    let quotes = ["\"\"\"\r\n", "\"\"\"\n", "'''\r\n", "'''\n", "\"\"\"", "'''", "\"", "'"];
    let quote = quotes.into_iter().find(|quote| literal.starts_with(quote))?;
    let close = quote.trim_end();
    let inner = literal.strip_circumfix(quote, close)?;
    if inner == text { u32::try_from(quote.len()).ok() } else { None }
}
