//! `cachewright design`: proposes a keyspace for a use case in `schemas/designs.toml`, such as sessions.

use std::collections::BTreeMap;
use std::error::Error;

use cachewright_compile::example::compile_example;
use cachewright_diagnostic::escape::string_literal;
use cachewright_diagnostic::output::table::TextTable;
use cachewright_model::sizing::{Estimate, KeyspaceSizing, estimate};
use cachewright_render::environment;
use cachewright_servers::catalog::{Engine, Release};
use cachewright_servers::value::format_size;
use minijinja::value::Serde;
use serde_json::{Value, json};

/// The table of each use case, by its name.
fn designs() -> Result<BTreeMap<String, Value>, toml::de::Error> {
    toml::from_str(include_str!("../../../../schemas/designs.toml"))
}

fn field<'a>(design: &'a Value, name: &str) -> &'a str {
    design[name].as_str().unwrap_or_default()
}

/// A table of all use cases.
pub fn list() -> Result<String, Box<dyn Error>> {
    let mut table = TextTable::with_header(["USE CASE", "TYPE", "ENTRIES ARE"]);
    for (name, design) in &designs()? {
        table.row([name.as_str(), field(design, "type"), field(design, "unit")]);
    }
    Ok(table.render(None))
}

/// A commented `[keyspaces.NAME]` table for `count` items of `item_size` bytes, or of a typical size. The memory is
/// estimated for `release`.
pub fn proposal(
    use_case: &str,
    (deployment, release): (&str, Release),
    count: u64,
    item_size: Option<u64>,
) -> Result<String, Box<dyn Error>> {
    let designs = designs()?;
    let Some(design) = designs.get(use_case) else {
        let known: Vec<String> = designs.into_keys().collect();
        return Err(format!("there is no use case `{use_case}`; choose one of {}", known.join(", ")).into());
    };
    if item_size.is_some() && design["bytes"].is_null() {
        return Err(
            format!("`--value-size` does not apply to the use case `{use_case}`; leave it out").into()
        );
    }
    let render = |deployment: &str, memory: String| {
        let data = json!({
            "name": use_case,
            "design": design,
            "deployment": string_literal(deployment),
            "count": count,
            "size": item_size.or(design["bytes"].as_u64()).map(size_literal),
            "memory": memory,
        });
        let template = include_str!("../../../../templates/design.toml.j2");
        Ok::<_, Box<dyn Error>>(environment()?.render_str(template, Serde(data))?)
    };
    // The table is rendered twice: first to estimate its memory, then with that estimate in a comment.
    let memory = estimate_memory(&render("main", String::new())?, release)?;
    render(deployment, format!("{memory} for {count} {} on {release}", field(design, "unit")))
}

/// A size as a TOML value: a string with a unit if it is whole kilobytes, and otherwise a number.
fn size_literal(bytes: u64) -> String {
    if bytes.is_multiple_of(1024) { string_literal(&format_size(bytes)) } else { bytes.to_string() }
}

/// Compiles a minimal spec around `keyspace`, a TOML table for the deployment `main`, and estimates its memory.
fn estimate_memory(keyspace: &str, release: Release) -> Result<Estimate, String> {
    let topology = if release.engine == Engine::Memcached { "" } else { "topology = \"standalone\"" };
    let spec = format!(
        "format = 1\nname = \"design\"\nhosts.a.address = \"127.0.0.1\"\n\
         [{}.main]\nversion = \"{}\"\nhosts = [\"a\"]\n{topology}\n{keyspace}",
        release.engine, release.versions
    );
    let compiled = compile_example(&spec, &[]);
    // Lints do not matter for this throwaway spec.
    if let Some(error) = compiled.diagnostics.iter().find(|diagnostic| !diagnostic.rule.is_lint()) {
        return Err(error.title.clone());
    }
    let Some(sizing) = compiled.model.as_ref().and_then(|model| estimate(model).pop()) else {
        return Err("could not estimate the memory of this use case".to_owned());
    };
    Ok(sizing.keyspaces.iter().map(KeyspaceSizing::total).chain([sizing.tables]).sum())
}
