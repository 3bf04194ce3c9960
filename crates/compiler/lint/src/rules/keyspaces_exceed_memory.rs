//! Detects deployments whose keyspaces are estimated to need more than the memory limit.

use cachewright_diagnostic::Diagnostic;
use cachewright_model::Model;
use cachewright_model::sizing::{KeyspaceSizing, Sizing, estimate};
use cachewright_servers::value::format_bytes;

use crate::{Context, checks, rule};

rule!("keyspaces-exceed-memory", group: Keyspaces, level: Warning, enabled: ByDefault, needs: Keyspaces);
checks!(Spec(check));

fn check(cx: &Context<'_>, model: &Model) {
    cx.report_all(estimate(model).iter().filter_map(|item| check_deployment(cx, item)));
}

fn check_deployment(cx: &Context<'_>, sizing: &Sizing<'_>) -> Option<Diagnostic> {
    let needed = sizing.per_server();
    #[allow(clippy::cast_precision_loss, reason = "it is compared with an estimate")]
    let limit = sizing.limit? as f64;
    if needed.high <= limit || sizing.keyspaces.is_empty() {
        return None;
    }
    let title = format!(
        "the keyspaces of `{}` need {needed} on a server that has {}",
        sizing.deployment.value,
        format_bytes(limit)
    );
    // If the low end of the estimate fits, more facts about the least certain keyspace may settle the question.
    let least_certain = sizing.keyspaces.iter().max_by(|a, b| uncertainty(a).total_cmp(&uncertainty(b)));
    let help = match least_certain {
        Some(size) if needed.low <= limit && !size.missing.is_empty() => format!(
            "declare `{}` in `{}` for a closer estimate, or add memory",
            size.missing[0], size.keyspace.name.value
        ),
        _ => "add memory or servers, or store less".to_owned(),
    };
    let mut diagnostic = cx.finding(sizing.deployment.span, title).help(help).owned_by(sizing.deployment);
    diagnostic.notes.extend(sizing.keyspaces.iter().map(|size| {
        format!("`{}`: {} × {} = {}", size.keyspace.name.value, size.keys, size.per_key, size.per_server())
    }));
    Some(diagnostic.note("`cachewright check --memory` shows the whole sum"))
}

/// The width of a keyspace's estimate, in bytes.
fn uncertainty(size: &KeyspaceSizing<'_>) -> f64 {
    size.per_server().high - size.per_server().low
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
