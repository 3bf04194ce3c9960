//! Detects a string keyspace with partial updates, each of which rewrites the whole value.

use cachewright_model::Model;
use cachewright_model::spec::DataType;

use crate::{Context, checks, rule};

rule!("partial-update-of-string", group: Keyspaces, level: Warning, enabled: ByDefault, needs: Keyspaces);
checks!(Spec(check));

fn check(cx: &Context<'_>, model: &Model) {
    for (keyspace, _) in model
        .keyspaces_with_deployments()
        .filter(|(keyspace, _)| keyspace.data_type.value == DataType::String)
    {
        if let Some(updates) = keyspace.spec.partial_updates.filter(|updates| updates.value) {
            let title =
                format!("`{}` is a string, so each update rewrites the whole value", keyspace.name.value);
            let help = "write `type = \"hash\"`, with a new prefix if there are keys already";
            cx.report(cx.finding(updates.span, title).help(help).owned_by(&keyspace.deployment));
        }
    }
}
