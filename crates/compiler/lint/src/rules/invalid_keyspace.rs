//! Detects keyspaces whose type, strategy or tags do not fit each other or their deployment.
//!
//! A *keyspace* declares a family of keys by a pattern with parameters, such as `user:{id}`. Its *strategy* says how
//! the generated client caches values there; with "none", it is not cached. A *tag* is a second pattern that groups
//! keys. Sizes such as `elements` only feed the memory estimate.

use cachewright_diagnostic::{Diagnostic, Span};
use cachewright_model::spec::{DataType, Strategy};
use cachewright_model::{Deployment, Keyspace, Model, Tag};
use cachewright_servers::catalog::Feature;

use crate::{Context, checks, rule};

rule!("invalid-keyspace", group: Keyspaces, level: Error, enabled: Always, needs: Keyspaces);
checks!(Spec(check));

fn check(cx: &Context<'_>, model: &Model) {
    cx.report_all(model.keyspaces.iter().flat_map(|item| sizes_of_other_types(cx, item)));
    cx.report_all(model.keyspaces.iter().filter_map(|item| check_sizes(cx, item)));
    for (keyspace, deployment) in model.keyspaces_with_deployments() {
        let problems =
            unsupported_features(keyspace, deployment).into_iter().chain(unusable_client_features(keyspace));
        for Problem { span, description, help } in problems {
            let title = format!("`{}` {description}", keyspace.name.value);
            cx.report(cx.finding(span, title).help(help).owned_by(&deployment.name));
        }
    }
}

struct Problem {
    span: Span,
    /// The title of the finding after the name of the keyspace, such as "needs the JSON module".
    description: String,
    help: String,
}

impl Problem {
    fn new(span: Span, description: &str, help: &str) -> Self {
        Problem { span, description: description.to_owned(), help: help.to_owned() }
    }
}

/// What a keyspace asks for, but its type or its deployment cannot provide.
fn unsupported_features(keyspace: &Keyspace, deployment: &Deployment) -> Vec<Problem> {
    let Keyspace { data_type, strategy, .. } = keyspace;
    let mut problems = Vec::new();
    if keyspace.is_cached() && !matches!(data_type.value, DataType::String | DataType::Hash) {
        let description =
            format!("is a {}, but {} needs a string or a hash", data_type.name(), strategy.name());
        let help = "write `strategy = \"none\"`, and send your own commands";
        problems.push(Problem::new(strategy.span, &description, help));
    }
    if data_type.value == DataType::Json && !deployment.target.build.has(Feature::Json) {
        let help = "add `modules = [\"json\"]` to its deployment";
        problems.push(Problem::new(data_type.span, "needs the JSON module", help));
    }
    let has_no_replicas =
        deployment.all_nodes_resolved && !deployment.has_gaps() && !deployment.has_replicas();
    if let Some(waits) = keyspace.spec.wait_for_replica
        && waits.value
        && has_no_replicas
    {
        let help = "remove it, or add replicas";
        problems.push(Problem::new(waits.span, "waits for a replica, but there is none", help));
    }
    if keyspace.is_cached() && deployment.is_standalone() && deployment.nodes.len() > 1 {
        let help = "use a cluster to spread its keys, or write `strategy = \"none\"`";
        problems.push(Problem::new(keyspace.deployment.span, "is on several independent servers", help));
    }
    problems
}

/// The tags and other features of the rendered client that cannot work as declared.
fn unusable_client_features(keyspace: &Keyspace) -> Vec<Problem> {
    let spec = &keyspace.spec;
    let mut problems: Vec<Problem> =
        keyspace.tags.iter().filter_map(|tag| unusable_tag(keyspace, tag)).collect();
    if !keyspace.is_cached() {
        let encoding = spec.encoding.as_ref().map(|encoding| encoding.span);
        let local_cache = spec.local_cache.as_ref().map(|cache| cache.span);
        for span in [encoding, local_cache].into_iter().flatten() {
            let description = "has an option of the rendered client, but no strategy that uses it";
            problems.push(Problem::new(span, description, "remove the option"));
        }
    }
    if let Some(staleness) = spec.local_cache.as_ref().and_then(|cache| cache.staleness)
        && let Some(ttl) = spec.ttl
        && staleness.0 > ttl.0
    {
        problems.push(Problem::new(
            staleness.span,
            "may be stale for longer than its `ttl`",
            "lower `staleness`",
        ));
    }
    if let Some(updates) = spec.partial_updates
        && updates.value
        && keyspace.strategy.value == Strategy::WriteBehind
    {
        let help = "remove it, or use write-through";
        problems.push(Problem::new(updates.span, "is write-behind, which queues whole values", help));
    }
    problems
}

/// The first problem of a tag. The client fills in a tag's parameters from the key, or for `value-tags` also from the
/// fields of the value.
fn unusable_tag(keyspace: &Keyspace, tag: &Tag) -> Option<Problem> {
    let type_in_key =
        |name: &str| keyspace.key.parameters().find(|(other, _)| *other == name).map(|(_, kind)| kind);
    let has_other_type =
        tag.key.parameters().any(|(name, kind)| type_in_key(name).is_some_and(|other| other != kind));
    let needs_value = tag.key.parameters().any(|(name, _)| type_in_key(name).is_none());
    let span = tag.key.span;
    let use_the_key = format!("use the names and types of `{}`", keyspace.key.value);

    if !keyspace.is_cached() {
        Some(Problem::new(span, "has a tag, but no strategy that uses it", "remove the tag"))
    } else if has_other_type {
        Some(Problem::new(span, "has a tag whose parameter has another type in its key", &use_the_key))
    } else if needs_value && !tag.is_from_value {
        let help = use_the_key + "; for a field of the value, move the tag to `value-tags`";
        Some(Problem::new(span, "has a tag with a parameter that its key lacks", &help))
    } else if tag.is_from_value && !needs_value {
        Some(Problem::new(
            span,
            "has a tag in `value-tags` that needs no field of the value",
            "move it to `tags`",
        ))
    } else if tag.is_from_value && keyspace.strategy.value == Strategy::WriteBehind {
        let help = "the client's `changing` cannot find queued writes by such a tag: remove the tag, or use write-through";
        Some(Problem::new(span, "is write-behind, and has a tag from its value", help))
    } else {
        None
    }
}

/// Reports the keys for the memory estimate, such as `elements`, that do not apply to the keyspace's type.
fn sizes_of_other_types(cx: &Context<'_>, keyspace: &Keyspace) -> Vec<Diagnostic> {
    use DataType::{Bitmap, Hash, Hyperloglog, Json, Stream, Zset};
    let spec = &keyspace.spec;
    let data_type = keyspace.data_type.value;

    // Each key that does not apply, with its span if it is set.
    let mut inapplicable = Vec::new();
    if !data_type.has_elements() {
        inapplicable.push(("elements", spec.elements.as_ref().map(|sizes| sizes.span)));
    }
    if !data_type.has_elements() || data_type == Hyperloglog {
        inapplicable.push(("element-size", spec.element_size.as_ref().map(|sizes| sizes.span)));
    }
    if data_type == Hyperloglog {
        inapplicable.push(("value-size", spec.value_size.as_ref().map(|sizes| sizes.span)));
    }
    if !matches!(data_type, Hash | Stream) {
        inapplicable.push(("field-size", spec.field_size.as_ref().map(|sizes| sizes.span)));
    }
    if data_type != Zset {
        inapplicable.push(("scores", spec.scores.map(|scores| scores.span)));
    }
    if matches!(data_type, Bitmap | Hyperloglog | Json) {
        inapplicable.push(("numeric", spec.numeric.map(|numeric| numeric.span)));
    }

    let mut diagnostics = Vec::new();
    for (key, span) in inapplicable {
        let Some(span) = span else { continue };
        let title = format!("`{}` is a {}, which has no `{key}`", keyspace.name.value, data_type.name());
        diagnostics
            .push(cx.finding(span, title).help("remove it, or set `type`").owned_by(&keyspace.deployment));
    }
    diagnostics
}

fn check_sizes(cx: &Context<'_>, keyspace: &Keyspace) -> Option<Diagnostic> {
    let (span, problem) = impossible_size(keyspace)?;
    let diagnostic = cx.finding(span, format!("`{}` {problem}", keyspace.name.value));
    Some(diagnostic.help("correct it; see `cachewright explain memory`").owned_by(&keyspace.deployment))
}

/// The first declared size that no key can have, and what is wrong with it.
fn impossible_size(keyspace: &Keyspace) -> Option<(Span, &'static str)> {
    /// The default `proto-max-bulk-len`.
    const MAX_STRING_BYTES: u64 = 512 << 20;
    /// The servers store a number as a signed 64-bit integer.
    const MAX_DIGITS: u64 = 19;
    let spec = &keyspace.spec;

    if let Some(count) = &spec.elements
        && count.largest() == 0
    {
        return Some((count.span, "has no elements according to `elements`, but a key needs at least one"));
    }
    // Each parameter takes at least one character.
    let shortest_key = keyspace.key.substitute(|_, _| "1").len() as u64;
    if let Some(size) = &spec.key_size
        && size.largest() < shortest_key
    {
        return Some((size.span, "has longer keys than its `key-size` says"));
    }

    let string_size = if keyspace.data_type.has_elements() { &spec.element_size } else { &spec.value_size };
    if let Some(size) = string_size {
        if size.largest() > MAX_STRING_BYTES {
            return Some((size.span, "has a value above the servers' limit of 512 MB"));
        }
        if spec.numeric.is_some_and(|numeric| numeric.value) && size.largest() > MAX_DIGITS {
            return Some((size.span, "is numeric, but has more than 19 digits"));
        }
    }

    let value_size = spec.value_size.as_ref()?;
    let bytes_of_elements = spec.elements.as_ref()?.mean().saturating_mul(spec.element_size.as_ref()?.mean());
    // The sizes are estimates, so only a difference of more than a factor of two is reported.
    if value_size.mean() < bytes_of_elements / 2 {
        return Some((value_size.span, "has a `value-size` that is smaller than its elements together"));
    }
    None
}

#[cfg(test)]
mod tests {
    use cachewright_compile::example::compile_example;

    use super::*;
    use crate::testing::{diagnose, keyspace_spec};

    #[test]
    fn features_of_the_client_must_fit_the_key_and_the_strategy() {
        let problem = |options: &str| {
            let spec = format!(
                "format = 1\nname = 'x'\nhosts.a.address = '127.0.0.1'\n\
                 redis.main = {{ version = '7.2', topology = 'standalone', hosts = ['a'] }}\n\
                 keyspaces.k = {{ deployment = 'main', key = 'k:{{id:uuid}}', ttl = '1m', {options} }}"
            );
            let found = unusable_client_features(&compile_example(&spec, &[]).model.unwrap().keyspaces[0]);
            found.first().map_or("fine", |problem| &problem.description).to_owned()
        };
        for (options, expected) in [
            ("tags = ['t:{id}'], value-tags = ['u:{id}:{owner:int}'], encoding = 'msgpack'", "fine"),
            ("tags = ['t:{id:int}']", "another type"),
            ("tags = ['t:{owner}']", "its key lacks"),
            ("value-tags = ['t:{id}']", "needs no field"),
            ("value-tags = ['t:{owner}'], strategy = 'write-behind'", "a tag from its value"),
            ("partial-updates = true, type = 'hash', strategy = 'write-behind'", "whole values"),
            ("encoding = 'json', strategy = 'none'", "no strategy"),
            ("local-cache = { entries = 1, staleness = '1s' }, strategy = 'none'", "no strategy"),
            ("local-cache = { entries = 1, staleness = '1m' }", "fine"),
            ("local-cache = { entries = 1, staleness = '2m' }", "longer than its `ttl`"),
        ] {
            assert!(problem(options).contains(expected), "{options}: {}", problem(options));
        }
    }

    #[test]
    fn sizes_must_fit_the_type() {
        let diagnostics = diagnose(&keyspace_spec("key = \"k\"\nttl = \"1h\"\nelements = 5\nnumeric = true"));
        let errors = diagnostics.iter().filter(|diagnostic| diagnostic.rule.name == "invalid-keyspace");
        assert_eq!(
            errors.map(|error| &error.title).collect::<Vec<_>>(),
            ["`k` is a string, which has no `elements`"]
        );
    }

    #[test]
    fn impossible_sizes_are_errors() {
        for (lines, problem) in [
            ("type = \"set\"\nelements = 0", "has no elements"),
            ("key-size = 2", "has longer keys"),
            ("value-size = \"1gb\"", "512 MB"),
            ("value-size = 500\nnumeric = true", "19 digits"),
            (
                "type = \"list\"\nvalue-size = 100\nelements = 50\nelement-size = 100",
                "smaller than its elements",
            ),
        ] {
            let diagnostics = diagnose(&keyspace_spec(&format!("key = \"user:{{id}}\"\n{lines}")));
            assert!(diagnostics.iter().any(|diagnostic| diagnostic.title.contains(problem)), "{lines}");
        }
    }
}
