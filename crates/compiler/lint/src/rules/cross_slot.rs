//! Detects keyspaces that are used atomically in a cluster but have no common hash tag.

use cachewright_model::{Keyspace, Model};

use crate::{Context, checks, rule};

rule!("cross-slot", group: Keyspaces, level: Error, enabled: ByDefault, needs: Keyspaces);
checks!(Spec(check));

fn check(cx: &Context<'_>, model: &Model) {
    for (keyspace, deployment) in
        model.keyspaces_with_deployments().filter(|(_, deployment)| deployment.in_cluster())
    {
        for name in keyspace.spec.atomic_with.iter().flat_map(|names| &names.value) {
            let Some(other) =
                model.keyspaces_in(&deployment.name).find(|other| other.name.value == name.value)
            else {
                continue;
            };
            if keyspace.key.hash_tag().is_some() && keyspace.key.hash_tag() == other.key.hash_tag() {
                continue;
            }
            let title = format!(
                "`{}` and `{}` have no common hash tag, so using them together fails",
                keyspace.name.value, name.value
            );
            let diagnostic = cx.finding(name.span, title).related(other.key.span, "the other key");
            cx.report(
                diagnostic
                    .help(hash_tag_help(keyspace, other))
                    .note("this renames the keys: copy existing data first")
                    .owned_by(&deployment.name),
            );
        }
    }
}

fn hash_tag_help(keyspace: &Keyspace, other: &Keyspace) -> String {
    // Two keys of one keyspace differ in a parameter, so a sole parameter cannot be their common hash tag.
    let can_share = keyspace.name != other.name || keyspace.key.parameters().count() > 1;
    match keyspace
        .key
        .parameters()
        .find(|parameter| can_share && other.key.parameters().any(|candidate| candidate == *parameter))
    {
        Some((name, kind)) => {
            format!("make `{name}` the only hash tag of both keys: `{{{}}}`", kind.placeholder(name))
        }
        None => {
            format!("begin both keys with `{{'{}'}}:`, which puts them all on one shard", keyspace.name.value)
        }
    }
}
