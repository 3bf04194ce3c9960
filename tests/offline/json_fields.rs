//! docs/json.md lists exactly the fields of `check --format=json`.

use cachewright_diagnostic::output::json;
use cachewright_diagnostic::{Diagnostic, Diagnostics, Location, SourceId, Sources, Span, builtin};

use crate::support::cli::run_in;

const SHOP: &str = r#"[redis.sessions]
version = "6.2"
config.maxmemory-policy = "volatile-lur"
"#;

/// Where `text` is in `SHOP`.
fn span_of(shop: SourceId, text: &str) -> Span {
    let start = SHOP.find(text).unwrap();
    Sources::span(shop, start..start + text.len())
}

/// Findings with two kinds of locations.
fn example() -> (Diagnostics, Sources) {
    let mut sources = Sources::default();
    let shop = sources.add("prod/shop.toml", SHOP);
    let mut diagnostics = Diagnostics::default();
    let policy = span_of(shop, "\"volatile-lur\"");
    diagnostics.push(
        Diagnostic::new(builtin::INVALID_VALUE, policy, "`maxmemory-policy` has no choice `volatile-lur`")
            .label("not one of the 8 choices")
            .related(span_of(shop, "\"6.2\""), "the version is set here")
            .help("did you mean `volatile-lru`?")
            .note("a 6.2 server refuses to start with it")
            .unsafe_fix(policy, "\"volatile-lru\"")
            .owned_by("sessions"),
    );
    diagnostics.push(Diagnostic::at(
        builtin::UNEXPANDED_PLACEHOLDER,
        Location::Output { path: "cache-a1/sessions/redis.conf".into(), line: 12 },
        "`{{ zone }}` is still there after rendering",
    ));
    (diagnostics, sources)
}

#[test]
fn every_field_is_documented_and_every_documented_field_is_there() {
    let (diagnostics, sources) = example();
    let doc = include_str!("../../docs/json.md")
        .split("\n## ")
        .find(|section| section.starts_with("check\n"))
        .unwrap();
    let text = json::render(&diagnostics, &sources);
    let mut fields = Vec::new();
    collect(&serde_json::from_str(&text).unwrap(), &mut fields);
    let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR"));
    let with_servers = run_in(root, &["check", "--format=json", "examples/minimal.toml"]);
    collect(&serde_json::from_str(&with_servers.out).unwrap(), &mut fields);
    fields.sort();
    fields.dedup();

    for field in &fields {
        assert!(doc.contains(&format!("`{field}`")), "{field}");
    }
    // Each row of a table starts with the names of fields.
    for cell in doc.lines().filter_map(|line| line.strip_prefix("| `")?.split("` |").next()) {
        assert!(cell.split("`, `").all(|name| fields.iter().any(|field| field == name)), "{cell}");
    }
}

/// Adds the names of all fields in a JSON value, at any depth.
fn collect(value: &serde_json::Value, fields: &mut Vec<String>) {
    match value {
        serde_json::Value::Object(map) => {
            for (name, value) in map {
                fields.push(name.clone());
                collect(value, fields);
            }
        }
        serde_json::Value::Array(list) => list.iter().for_each(|value| collect(value, fields)),
        _ => {}
    }
}
