//! Keyspace proposals for the use cases in `schemas/designs.toml`.

use std::collections::BTreeMap;
use std::error::Error;

use minijinja::value::Serde;
use serde_json::{Value, json};

use super::table::TextTable;
use crate::escape::string_literal;
use crate::model::estimate_memory;
use crate::render::environment;
use crate::servers::value::{format_size, format_size_rounded};

const MIB: u64 = 1 << 20;
/// Larger value sizes are rounded down to whole MiB, for readability.
const MAX_EXACT_SIZE: u64 = 10 * MIB;

fn designs() -> Result<BTreeMap<String, Value>, toml::de::Error> {
    toml::from_str(include_str!("../../schemas/designs.toml"))
}

fn field<'a>(design: &'a Value, name: &str) -> &'a str {
    design[name].as_str().unwrap_or_default()
}

/// A table of all use cases.
pub(crate) fn list() -> Result<String, Box<dyn Error>> {
    let mut table = TextTable::with_header(["USE CASE", "TYPE", "ENTRIES ARE"]);
    for (name, design) in &designs()? {
        table.row([name.as_str(), field(design, "type"), field(design, "unit")]);
    }
    Ok(table.render(None))
}

/// A commented `[keyspaces.NAME]` table for `count` items of `item_size` bytes, or of a typical size.
pub(crate) fn proposal(
    use_case: &str,
    deployment: &str,
    count: u64,
    item_size: Option<u64>,
) -> Result<String, Box<dyn Error>> {
    let designs = designs()?;
    let Some(design) = designs.get(use_case) else {
        let known: Vec<String> = designs.into_keys().collect();
        return Err(format!("there is no use case `{use_case}`; choose one of {}", known.join(", ")).into());
    };
    let item_size = item_size.or(design["bytes"].as_u64()).unwrap_or(0);
    let (keys, value_size) =
        if design["one-key"] == true { (1, item_size.saturating_mul(count)) } else { (count, item_size) };
    let (bytes, terms) =
        estimate_memory(&field(design, "key").parse()?, keys, value_size, design["strategy"] != "none");
    let data = json!({
        "name": use_case,
        "design": design,
        "deployment": string_literal(deployment),
        "count": count,
        "entries": keys,
        "value_size": format_size(if value_size > MAX_EXACT_SIZE { value_size / MIB * MIB } else { value_size }),
        "memory": format_size_rounded(bytes),
        "terms": terms,
    });
    Ok(environment()?.render_str(include_str!("../../templates/design.toml.j2"), Serde(data))?)
}
