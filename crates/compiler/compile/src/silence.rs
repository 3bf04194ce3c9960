//! Silences findings with comments: `# cachewright: ignore[RULE, …]`.

use std::collections::BTreeMap;

use cachewright_diagnostic::{Diagnostic, Diagnostics, Location, Rule, Sources, Span, UnknownRule, builtin};

use super::Compiled;

/// How far above a line its comment may start. It bounds the time for each finding.
const MAX_COMMENT_LINES: usize = 10;
/// How many unknown rule names are reported for one file.
const MAX_UNKNOWN_RULES: usize = 20;

/// Moves the matching findings to [`Compiled::silenced`].
pub fn silence(compiled: &mut Compiled, is_silenced: impl Fn(&Diagnostic, &Sources) -> bool) {
    for diagnostic in std::mem::take(&mut compiled.diagnostics) {
        if is_silenced(&diagnostic, &compiled.sources) {
            compiled.silenced.push(diagnostic);
        } else {
            compiled.diagnostics.push(diagnostic);
        }
    }
}

/// Applies the ignore comments of a spec. A comment at the name of a deployment covers all of its findings.
///
/// Only lints can be silenced, because a spec with other errors cannot be rendered.
pub(crate) fn silence_in_spec(compiled: &mut Compiled) {
    let mut declarations = BTreeMap::new();
    if let Some(model) = &compiled.model {
        for deployment in &model.deployments {
            declarations.insert(deployment.owner().map(str::to_owned), deployment.name.span);
        }
    }
    silence(compiled, |diagnostic, sources| {
        let declaration = diagnostic.owner.as_ref().and_then(|owner| declarations.get(owner)).copied();
        diagnostic.rule.is_lint()
            && has_ignore_comment(diagnostic.rule, diagnostic.span().into_iter().chain(declaration), sources)
    });
}

/// Whether the line of one of these spans, or the comment directly above it, ignores the rule.
pub fn has_ignore_comment(rule: &Rule, spans: impl IntoIterator<Item = Span>, sources: &Sources) -> bool {
    spans.into_iter().any(|span| is_ignored_at(rule, sources.resolve(span), sources))
}

fn is_ignored_at(rule: &Rule, span: Span, sources: &Sources) -> bool {
    let source = sources.get(span.source);
    let line = |number: usize| &source.text[source.line_range(number)];
    let number = source.line_column(span.start).line;
    let comment_above = (1..number).rev().map(line).take_while(|line| line.trim_start().starts_with('#'));
    let lines = comment_above.take(MAX_COMMENT_LINES).chain([line(number)]);
    lines.filter_map(ignored_rules).flatten().any(|name| name == rule.name)
}

/// The warnings for names in ignore comments that are not rules.
pub fn unknown_rules(sources: &mut Sources) -> Diagnostics {
    let mut unknown_names = Vec::new();
    for (id, source) in sources.with_ids().filter(|(_, source)| !source.is_mapped()) {
        if source.text.contains("cachewright:") {
            let text = sources.mapped(Sources::span(id, 0..source.text.len()));
            let names = text.lines().filter_map(ignored_rules).flatten();
            let names = names.filter(|name| Rule::from_name(name).is_none());
            unknown_names.extend(names.take(MAX_UNKNOWN_RULES).map(|name| text.slice_ref(name)));
        }
    }
    let mut diagnostics = Diagnostics::default();
    for name in unknown_names {
        if has_ignore_comment(builtin::UNKNOWN_LINT, [name.span()], sources) {
            continue;
        }
        let unknown = UnknownRule::new(&name, Rule::offline().map(|rule| rule.name));
        diagnostics.push(unknown.diagnostic(Location::Span(name.span())));
        // The code before the comment may have another program's password.
        if !sources.line(name.span()).trim_start().starts_with('#') {
            sources.mark_secrets([sources.line_span(name.span())]);
        }
    }
    diagnostics
}

/// The rule names in a line's `# cachewright: ignore[…]` comment. `None` if it has no such comment.
fn ignored_rules(line: &str) -> Option<impl Iterator<Item = &str>> {
    let (before, directive) = line.rsplit_once("cachewright:")?;
    let (names, _reason) = directive.trim_start().strip_prefix("ignore[")?.split_once(']')?;
    if !before.trim_end().ends_with('#') {
        return None;
    }
    Some(names.split(',').map(str::trim).filter(|name| !name.is_empty()))
}

/// Silences the findings of these rules in a spec, for `--allow`. Only lints can be silenced, because a spec with other
/// errors cannot be rendered.
pub fn allow_lints(compiled: &mut Compiled, rules: &[&Rule]) {
    silence(compiled, |diagnostic, _| diagnostic.rule.is_lint() && rules.contains(&diagnostic.rule));
}
