//! Detects deployments whose keyspaces are estimated to need more than the memory limit.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::Model;
use cachewright_model::sizing::{KeyspaceSizing, Sizing, estimate};
use cachewright_servers::value::format_bytes;

use crate::rule;

rule!("keyspaces-exceed-memory", group: Keyspaces, level: Warning, enabled: ByDefault, needs: Keyspaces);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    diagnostics.extend(estimate(model).iter().filter_map(check_deployment));
}

fn check_deployment(sizing: &Sizing<'_>) -> Option<Diagnostic> {
    #[allow(clippy::cast_precision_loss, reason = "it is compared with an estimate")]
    let (needed, limit) = (sizing.per_server(), sizing.limit? as f64);
    if needed.high <= limit || sizing.keyspaces.is_empty() {
        return None;
    }
    let title = format!(
        "the keyspaces of `{}` need {needed} on a server that has {}",
        sizing.deployment.value,
        format_bytes(limit)
    );
    let spread = |size: &&KeyspaceSizing<'_>| size.per_server().high - size.per_server().low;
    let least_known = sizing.keyspaces.iter().max_by(|a, b| spread(a).total_cmp(&spread(b)));
    let help = match least_known.filter(|size| needed.low <= limit && !size.missing.is_empty()) {
        Some(size) => format!(
            "declare `{}` in `{}` for a closer estimate, or add memory",
            size.missing[0], size.keyspace.name.value
        ),
        None => "add memory or servers, or store less".to_owned(),
    };
    let mut diagnostic =
        Diagnostic::new(RULE, sizing.deployment.span, title).help(help).owned_by(sizing.deployment);
    diagnostic.notes.extend(sizing.keyspaces.iter().map(|size| {
        format!("`{}`: {} × {} = {}", size.keyspace.name.value, size.keys, size.per_key, size.per_server())
    }));
    Some(diagnostic.note("`cachewright check --memory` shows the whole sum"))
}

#[cfg(test)]
mod tests {
    use crate::testing::{diagnose, keyspace_spec};

    #[test]
    fn missing_elements_give_a_range_and_a_question() {
        let sorted_sets = "key = \"k:{id:int}\"\ntype = \"zset\"\nentries = 4000\nvalue-size = 12000\n";
        let [open, declared] = ["", "element-size = 16\nelements = 500"]
            .map(|more| diagnose(&keyspace_spec(&format!("{sorted_sets}{more}"))));
        assert!(open[0].help[0].text.starts_with("declare `elements` in `k`"), "{open:#?}");
        assert!(
            declared.iter().any(|diagnostic| diagnostic.help[0].text.starts_with("add memory")),
            "{declared:#?}"
        );
    }
}
