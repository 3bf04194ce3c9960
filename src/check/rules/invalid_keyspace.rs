//! Detects keyspaces whose type, strategy or tags do not fit each other or their deployment.

use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics, Spanned};
use crate::model::{Keyspace, Model, Topology};
use crate::servers::catalog::Feature;
use crate::spec::{DataType, Sizes};

rule!("invalid-keyspace", group: Keyspaces, level: Error, enabled: Always, needs: Spec);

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
            report(
                data_type.span,
                "needs the JSON module",
                "if the servers load it, write `build.modules = [\"json\"]`",
            );
        }
        let has_no_replicas = deployment.all_nodes_resolved
            && deployment.invalid_settings.is_empty()
            && !deployment.has_replicas();
        if let Some(waits) = keyspace.spec.wait_for_replica.filter(|waits| waits.value && has_no_replicas) {
            report(waits.span, "waits for a replica, but there is none", "remove it, or add replicas");
        }
        if keyspace.is_cached()
            && matches!(deployment.topology, Topology::Standalone)
            && deployment.nodes.len() > 1
        {
            let help = "use a cluster to spread its keys, or write `strategy = \"none\"`";
            report(keyspace.deployment.span, "is on several independent servers", help);
        }
        for tag in &keyspace.tags {
            if !keyspace.is_cached() {
                report(tag.key.span, "has a tag, but no strategy that uses it", "remove the tag");
            } else if tag
                .key
                .parameters()
                .any(|parameter| keyspace.key.parameters().all(|other| other != parameter))
            {
                let help = format!("use the names and types of `{}`", keyspace.key.value);
                report(tag.key.span, "has a tag with a parameter that its key lacks", &help);
            }
        }
    }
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
        let title = format!("`{}` is a {}, which has no `{key}`", keyspace.name.value, data_type.name());
        let diagnostic = Diagnostic::new(RULE, span.filter(|_| !applies)?, title);
        Some(diagnostic.help("remove it, or set `type`").owned_by(&keyspace.deployment))
    })
}

/// Reports the first size that no key can have.
fn impossible_size(keyspace: &Keyspace) -> Option<Diagnostic> {
    /// The default `proto-max-bulk-len`.
    const MAX_STRING_BYTES: u64 = 512 << 20;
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
