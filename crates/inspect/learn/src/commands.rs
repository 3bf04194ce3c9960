//! Learns which commands and subcommands a server has, and their ACL categories.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_live::ClientError;
use cachewright_live::redis::RedisClient;
use cachewright_servers::catalog::{FactChanges, FactTable, Target, acl};
use redis::Value;

use crate::report::{Aspect, CatalogComparison};

/// The commands that were added, removed or moved to other ACL categories, compared with the catalog.
pub(crate) fn learn(
    server: &mut RedisClient,
    target: &Target,
    report: &mut CatalogComparison,
) -> Result<FactChanges, ClientError> {
    let mut found = query_commands(server)?;
    let known = acl::commands(target).iter().filter_map(|command| {
        let facts = command.at(target.versions.first)?;
        Some((command.name.to_owned(), facts.categories.join(" ")))
    });
    let mut known: BTreeMap<String, String> = known.collect();
    let names: BTreeSet<String> = known.keys().chain(found.keys()).cloned().collect();
    let mut changes = FactChanges::new();
    for name in names {
        let known = known.remove(&name);
        let found = found.remove(&name);
        if report.record_if_different(Aspect::Commands, &name, &known, &found) {
            let fields =
                found.map(|categories| FactTable::from_iter([("categories".to_owned(), categories.into())]));
            changes.insert(name, fields);
        }
    }
    Ok(changes)
}

/// Every command and subcommand of the server, in lower case, with its categories.
fn query_commands(server: &mut RedisClient) -> Result<BTreeMap<String, String>, ClientError> {
    let mut found: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let mut categories = server.query_strings(&["ACL", "CAT"])?;
    categories.sort();
    for category in categories {
        for command in server.query_strings(&["ACL", "CAT", &category])? {
            found.entry(command.to_ascii_lowercase()).or_default().push(category.clone());
        }
    }
    // A command without a category is in none of these lists; subcommands always have one.
    if let Value::Array(all) = server.command(&["COMMAND"])? {
        for command in all {
            if let Value::Array(fields) = command
                && let Some(Value::BulkString(name)) = fields.first()
            {
                found.entry(String::from_utf8_lossy(name).to_ascii_lowercase()).or_default();
            }
        }
    }
    Ok(found.into_iter().map(|(name, categories)| (name, categories.join(" "))).collect())
}
