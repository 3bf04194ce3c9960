//! The rule `cross-slot`.

use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics};
use crate::model::{Keyspace, Model, Servers};

rule!("cross-slot", group: Keyspaces, level: Error, enabled: ByDefault, needs: Spec);

fn check(model: &Model, findings: &mut Diagnostics) {
    for (own, deployment) in model.stored().filter(|(_, one)| Servers::of_deployment(one).in_cluster()) {
        for name in own.spec.atomic_with.iter().flat_map(|names| &names.value) {
            let Some(other) =
                model.keyspaces_in(&deployment.name).find(|other| other.name.value == name.value)
            else {
                continue;
            };
            if own.key.hash_tag().is_some() && own.key.hash_tag() == other.key.hash_tag() {
                continue;
            }
            let title = format!(
                "`{}` and `{}` have no common hash tag, so using them together fails",
                own.name.value, name.value
            );
            let finding = Diagnostic::new(RULE, name.span, title).related(other.key.span, "the other key");
            findings.push(
                finding
                    .help(fix(own, other))
                    .note("this renames the keys: copy existing data first")
                    .of(&deployment.name),
            );
        }
    }
}

fn fix(own: &Keyspace, other: &Keyspace) -> String {
    // Two keys of one keyspace differ in a parameter, so their only one cannot be the tag.
    let can_share = own.name != other.name || own.key.parameters().count() > 1;
    match own
        .key
        .parameters()
        .find(|parameter| can_share && other.key.parameters().any(|same| same == *parameter))
    {
        Some((name, is_int)) => format!(
            "make `{name}` the only hash tag of both keys: `{{{{{name}{}}}}}`",
            if is_int { ":int" } else { "" }
        ),
        None => format!("begin both keys with `{{'{}'}}:`, which puts them all on one shard", own.name.value),
    }
}
