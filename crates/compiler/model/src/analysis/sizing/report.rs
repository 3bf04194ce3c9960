//! The tables of `check --memory`.

use cachewright_diagnostic::output::table::TextTable;
use cachewright_diagnostic::pluralize;
use cachewright_servers::value::format_bytes;

use crate::sizing::Sizing;

/// A table for each deployment.
pub fn render(sizings: &[Sizing<'_>]) -> String {
    if sizings.is_empty() {
        return "\nthere are no keyspaces to estimate: see `cachewright explain memory`\n".to_owned();
    }
    sizings.iter().map(deployment).collect()
}

fn deployment(sizing: &Sizing<'_>) -> String {
    let mut table =
        TextTable::with_header(["KEYSPACE", "TYPE", "ENTRIES", "EACH", "TOTAL", "PER SERVER", ""]);
    for size in &sizing.keyspaces {
        let keyspace = size.keyspace;
        let missing = size.missing.iter().map(|key| format!("`{key}`")).collect::<Vec<_>>().join(", ");
        let is_range = size.per_key.high > 1.05 * size.per_key.low && !missing.is_empty();
        table.row([
            keyspace.name.value.clone(),
            keyspace.data_type.name().to_owned(),
            keyspace.entries().to_string(),
            size.per_key.to_string(),
            size.total().to_string(),
            size.per_server().to_string(),
            if is_range { format!("declare {missing}") } else { String::new() },
        ]);
    }
    for (keyspace, required) in &sizing.unknown {
        table.row([
            keyspace.name.as_str(),
            keyspace.data_type.name(),
            &keyspace.spec.entries.map_or_default(|entries| entries.to_string()),
            "",
            "",
            "unknown",
            &format!("needs {required}"),
        ]);
    }
    for (name, bytes) in [("(overhead)", sizing.tables), ("(server)", sizing.server)] {
        if bytes.high > 0.0 {
            table.row([name, "", "", "", "", &bytes.to_string()]);
        }
    }
    format!("\n{}\n{}", headline(sizing), table.render(None))
}

/// The line above a table: the estimate for one server, its limit, and the number of servers.
fn headline(sizing: &Sizing<'_>) -> String {
    let more_than = if sizing.unknown.is_empty() { "" } else { "more than " };
    let limit = match sizing.limit {
        Some(limit) => format!(" of {}", format_bytes(limit as f64)),
        None => ", without a limit".to_owned(),
    };
    let servers = if sizing.primaries > 1 {
        format!(" on each of {}", pluralize(sizing.primaries, "server"))
    } else {
        String::new()
    };
    format!("{}: {more_than}{}{limit}{servers}", sizing.deployment.value, sizing.per_server())
}
