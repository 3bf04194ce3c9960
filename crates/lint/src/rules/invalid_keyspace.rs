//! Detects keyspaces whose type, strategy or tags do not fit each other or their deployment.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span, Spanned};
use cachewright_model::spec::{DataType, Sizes, Strategy};
use cachewright_model::{Keyspace, Model};
use cachewright_servers::catalog::Feature;

use crate::rule;

rule!("invalid-keyspace", group: Keyspaces, level: Error, enabled: Always, needs: Keyspaces);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    diagnostics.extend(model.keyspaces.iter().flat_map(sizes_of_other_types));
    diagnostics.extend(model.keyspaces.iter().filter_map(impossible_size));
    for (keyspace, deployment) in model.keyspaces_with_deployments() {
        let mut report = |span, problem: &str, help: &str| {
            let title = format!("`{}` {problem}", keyspace.name.value);
            diagnostics.push(Diagnostic::new(RULE, span, title).help(help).owned_by(&deployment.name));
        };
        let (data_type, strategy) = (keyspace.data_type, keyspace.strategy);
        if keyspace.is_cached() && !matches!(data_type.value, DataType::String | DataType::Hash) {
            let problem =
                format!("is a {}, but {} needs a string or a hash", data_type.name(), strategy.name());
            report(strategy.span, &problem, "write `strategy = \"none\"`, and send your own commands");
        }
        if data_type.value == DataType::Json && !deployment.target.build.has(Feature::Json) {
            report(data_type.span, "needs the JSON module", "add `modules = [\"json\"]` to its deployment");
        }
        let has_no_replicas = deployment.all_nodes_resolved
            && deployment.invalid_settings.is_empty()
            && !deployment.has_replicas();
        if let Some(waits) = keyspace.spec.wait_for_replica.filter(|waits| waits.value && has_no_replicas) {
            report(waits.span, "waits for a replica, but there is none", "remove it, or add replicas");
        }
        if keyspace.is_cached() && deployment.is_standalone() && deployment.nodes.len() > 1 {
            let help = "use a cluster to spread its keys, or write `strategy = \"none\"`";
            report(keyspace.deployment.span, "is on several independent servers", help);
        }
        for (span, problem, help) in unusable_client_features(keyspace) {
            report(span, problem, &help);
        }
    }
}

/// The tags and other features of the rendered client that cannot work as declared: where, what, and the fix.
fn unusable_client_features(keyspace: &Keyspace) -> Vec<(Span, &'static str, String)> {
    let (spec, mut found) = (&keyspace.spec, Vec::new());
    let mut report = |span, problem, help: &str| found.push((span, problem, help.to_owned()));
    let is_queued = keyspace.strategy.value == Strategy::WriteBehind;
    let in_key = |name: &str| keyspace.key.parameters().find(|(other, _)| *other == name);
    for tag in &keyspace.tags {
        let (span, use_the_key) =
            (tag.key.span, format!("use the names and types of `{}`", keyspace.key.value));
        let needs_value = tag.key.parameters().any(|(name, _)| in_key(name).is_none());
        if !keyspace.is_cached() {
            report(span, "has a tag, but no strategy that uses it", "remove the tag");
        } else if tag.key.parameters().any(|own| in_key(own.0).is_some_and(|other| other != own)) {
            report(span, "has a tag whose parameter has another type in its key", &use_the_key);
        } else if needs_value && !tag.is_from_value {
            let help = use_the_key + "; for a field of the value, move the tag to `value-tags`";
            report(span, "has a tag with a parameter that its key lacks", &help);
        } else if tag.is_from_value && !needs_value {
            report(span, "has a tag in `value-tags` that needs no field of the value", "move it to `tags`");
        } else if tag.is_from_value && is_queued {
            let help = "`changing` could not find its queued writes: remove the tag, or use write-through";
            report(span, "is write-behind, and has a tag from its value", help);
        }
    }
    if !keyspace.is_cached() {
        let spans =
            spec.encoding.iter().map(|one| one.span).chain(spec.local_cache.iter().map(|one| one.span));
        for span in spans {
            report(
                span,
                "has an option of the rendered client, but no strategy that uses it",
                "remove the option",
            );
        }
    }
    let staleness = spec.local_cache.as_ref().and_then(|local| local.staleness);
    if let Some((staleness, _)) = staleness.zip(spec.ttl).filter(|(staleness, ttl)| staleness.0 > ttl.0) {
        report(staleness.span, "may be stale for longer than its `ttl`", "lower `staleness`");
    }
    if let Some(updates) = spec.partial_updates.filter(|updates| updates.value && is_queued) {
        report(updates.span, "is write-behind, which queues whole values", "remove it, or use write-through");
    }
    found
}

/// Reports the keys for the estimate of memory that mean nothing for the keyspace's type.
fn sizes_of_other_types(keyspace: &Keyspace) -> impl Iterator<Item = Diagnostic> {
    use DataType::{Bitmap, Hash, Hyperloglog, Json, Stream, Zset};
    let (spec, data_type) = (&keyspace.spec, keyspace.data_type.value);
    let span = |sizes: &Option<Spanned<Sizes>>| sizes.as_ref().map(|sizes| sizes.span);
    let keys = [
        ("elements", span(&spec.elements), data_type.has_elements()),
        ("element-size", span(&spec.element_size), data_type.has_elements() && data_type != Hyperloglog),
        ("value-size", span(&spec.value_size), data_type != Hyperloglog),
        ("field-size", span(&spec.field_size), matches!(data_type, Hash | Stream)),
        ("scores", spec.scores.map(|scores| scores.span), data_type == Zset),
        (
            "numeric",
            spec.numeric.map(|numeric| numeric.span),
            !matches!(data_type, Bitmap | Hyperloglog | Json),
        ),
    ];
    keys.into_iter().filter_map(move |(key, span, applies)| {
        if applies {
            return None;
        }
        let title = format!("`{}` is a {}, which has no `{key}`", keyspace.name.value, data_type.name());
        let diagnostic = Diagnostic::new(RULE, span?, title);
        Some(diagnostic.help("remove it, or set `type`").owned_by(&keyspace.deployment))
    })
}

/// Reports the first size that no key can have.
fn impossible_size(keyspace: &Keyspace) -> Option<Diagnostic> {
    /// The default `proto-max-bulk-len`.
    const MAX_STRING_BYTES: u64 = 512 << 20;
    /// The servers store a number as a signed 64-bit integer.
    const MAX_DIGITS: u64 = 19;
    let spec = &keyspace.spec;
    let report = |sizes: &Option<Spanned<Sizes>>, is_wrong: &dyn Fn(&Sizes) -> bool, problem: &str| {
        let span = sizes.as_ref().filter(|sizes| is_wrong(sizes))?.span;
        let diagnostic = Diagnostic::new(RULE, span, format!("`{}` {problem}", keyspace.name.value));
        Some(diagnostic.help("correct it; see `cachewright explain memory`").owned_by(&keyspace.deployment))
    };
    let single = if keyspace.data_type.has_elements() { &spec.element_size } else { &spec.value_size };
    let shortest_key = keyspace.key.substitute(|_, _| "1").len() as u64;
    let is_numeric = spec.numeric.is_some_and(|numeric| numeric.value);
    let elements = spec.elements.as_ref().zip(spec.element_size.as_ref());
    let bytes_of_elements = elements.map_or(0, |(count, size)| count.mean().saturating_mul(size.mean()));
    let is_less_than_elements = |size: &Sizes| size.mean() < bytes_of_elements / 2;
    report(&spec.elements, &|count| count.largest() == 0, "has no elements")
        .or_else(|| {
            report(&spec.key_size, &|size| size.largest() < shortest_key, "has longer keys than that")
        })
        .or_else(|| {
            report(
                single,
                &|size| size.largest() > MAX_STRING_BYTES,
                "has a value above the servers' limit of 512 MB",
            )
        })
        .or_else(|| {
            report(
                single,
                &|size| is_numeric && size.largest() > MAX_DIGITS,
                "is numeric, but has more than 19 digits",
            )
        })
        .or_else(|| report(&spec.value_size, &is_less_than_elements, "is smaller than its elements"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{diagnose, keyspace_spec};
    use cachewright_compile::example::compile_example;

    #[test]
    fn features_of_the_client_must_fit_the_key_and_the_strategy() {
        let problem = |options: &str| {
            let spec = format!(
                "format = 1\nname = 'x'\nhosts.a.address = '127.0.0.1'\n\
                 redis.main = {{ version = '7.2', topology = 'standalone', hosts = ['a'] }}\n\
                 keyspaces.k = {{ deployment = 'main', key = 'k:{{id:uuid}}', ttl = '1m', {options} }}"
            );
            let found = unusable_client_features(&compile_example(&spec, &[]).model.unwrap().keyspaces[0]);
            found.first().map_or("fine", |(_, problem, _)| problem)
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
