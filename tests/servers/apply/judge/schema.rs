//! Edits of any key that the spec's JSON Schema has. A new key needs no entry here: it gets values of its type, and
//! `check` rejects those that make no sense.
//!
//! `edit` collects all keys that the schema allows in the current spec, picks one, and sets or removes it. The value
//! comes from `samples` if that has one for the key, and otherwise from `generate`.

use std::sync::LazyLock;

use cachewright_test_servers::files::repo_path;
use cachewright_test_servers::random::Random;
use serde_json::{Value, json};

use super::draft::{Draft, HOSTS, remove, secret};

static SCHEMA: LazyLock<Value> = LazyLock::new(|| {
    serde_json::from_str(&std::fs::read_to_string(repo_path("schemas/spec.schema.json")).unwrap()).unwrap()
});

/// The keys that are never edited here, by the end of their path, and why.
const EXCLUDED: [(&str, &str); 23] = [
    ("format", "has one value"),
    ("name", "another name is another fleet"),
    ("extends", "layers are merged before `apply` sees the spec"),
    ("unset", "only matters between layers"),
    ("platform", "`--local` runs every platform as processes"),
    ("namespace", "only for Kubernetes"),
    ("container", "only for containers"),
    ("count", "only for platforms without hosts"),
    ("managed", "only for managed services"),
    ("service", "`--local` replaces it"),
    ("install-dir", "`--local` replaces it"),
    ("templates", "needs files"),
    ("artifacts", "needs templates"),
    ("facts", "needs files"),
    ("modules", "needs files"),
    ("build", "describes the installed binary"),
    ("lints", "hundreds of keys that change no server, and that would silence the warnings of `check`"),
    ("pins", "`place` writes them after each edit"),
    ("version", "must be installed: see `structure`"),
    ("config", "see `settings`"),
    ("sysctl", "describes the machine, and has no list of keys"),
    ("tls.port", "only fits with the keys of the sentinels: see `structure`"),
    ("tls.plain-port", "the same"),
];

/// A meaningful value for a key whose type allows much more. If the sample is a table, its keys are only edited once
/// the spec has that table.
fn samples(key: &str, random: &mut Random) -> Option<Value> {
    let all = match key {
        "address" => json!([format!("10.0.1.{}", 1 + random.below(200))]),
        "data-dir" => json!(["/srv/cache", "/srv/other"]),
        "memory" | "write-rate" => json!(["1mb", "8gb"]),
        "observer" => json!([{ "user": "observer", "password": secret("OBSERVER") }]),
        "port" => json!([6400, 7100, 11_300, 26_400]),
        "profiles" => json!([["shared"]]),
        "rules" => json!(["~* &* +@all", "~* +@all -@admin", "~job:* +@write -@dangerous", ["+@read", "~*"]]),
        "tls" => json!([{ "cert-file": "/tls/cert", "key-file": "/tls/key", "ca-cert-file": "/tls/ca" }]),
        _ => return None,
    };
    Some(random.pick(all.as_array().unwrap()).clone())
}

/// Follows `$ref` and `allOf` to the schema that describes a value. Also returns the name of the last definition on the
/// way.
fn resolve(mut schema: &'static Value) -> (&'static Value, &'static str) {
    let mut name = "";
    loop {
        if let Some(reference) = schema["$ref"].as_str() {
            name = reference.rsplit('/').next().unwrap();
            schema = SCHEMA.pointer(&reference[1..]).unwrap();
        } else if let Some(first) = schema["allOf"].get(0) {
            schema = first;
        } else {
            return (schema, name);
        }
    }
}

/// Whether this name of a definition in the schema is that of a secret reference, such as `{ env = "NAME" }`.
fn is_secret(definition: &str) -> bool {
    definition.contains("reference-to-")
}

/// A key that an edit can set.
struct Leaf {
    path: Vec<String>,
    schema: &'static Value,
}

/// The keys of the table at `path`, each with its schema. `value` is that table in the spec, and `nodes` are the names
/// to offer in a `nodes` table.
fn children(
    schema: &'static Value,
    value: &Value,
    path: &[String],
    nodes: &[String],
) -> Vec<(String, &'static Value)> {
    // In a table such as `hosts` or `users`, the user chooses the keys.
    if schema.get("propertyNames").is_some() {
        let mut names: Vec<String> =
            value.as_object().into_iter().flat_map(|all| all.keys().cloned()).collect();
        match path.last().unwrap().as_str() {
            // The other hosts would take most of the edits, and change no server.
            "hosts" => names = vec![HOSTS[1].to_owned()],
            "nodes" => names = nodes.to_vec(),
            "users" if !names.is_empty() => names.push("default".to_owned()),
            _ => {}
        }
        names.into_iter().map(|name| (name, &schema["additionalProperties"])).collect()
    } else {
        let properties = schema["properties"].as_object().into_iter().flatten();
        properties.map(|(key, child)| (key.clone(), child)).collect()
    }
}

/// Adds all editable keys below `path` to `leaves`. `value` is what the spec has at `path`.
fn collect(schema: &'static Value, value: &Value, path: &[String], nodes: &[String], leaves: &mut Vec<Leaf>) {
    for (key, child) in children(schema, value, path, nodes) {
        let path = [path, std::slice::from_ref(&key)].concat();
        let dotted = format!(".{}", path.join("."));
        if EXCLUDED.iter().any(|(end, _)| dotted.ends_with(&format!(".{end}"))) {
            continue;
        }
        let (table, definition) = resolve(child);
        // Sentinel's settings share a table with keys of the spec, but the schema does not know their values.
        if definition.ends_with("-setting") {
            continue;
        }
        let is_table = table["type"] == "object" && !is_secret(definition);
        // Only the type of the sample matters here, so any seed will do.
        let has_table_sample = samples(&key, &mut Random::new(0)).is_some_and(|sample| sample.is_object());
        // A table with a sample, such as `tls`, is set as a whole. Its keys are only offered once the spec has it.
        if is_table && (!has_table_sample || value.get(&key).is_some()) {
            collect(table, &value[&key], &path, nodes, leaves);
        }
        if !is_table || has_table_sample {
            leaves.push(Leaf { path, schema: child });
        }
    }
}

/// A random value of the type that `schema` describes.
fn generate(schema: &'static Value, random: &mut Random) -> Value {
    let (schema, definition) = resolve(schema);
    if is_secret(definition) {
        return secret(&format!("SECRET_{}", random.below(3)));
    }
    if let Some(values) = schema["enum"].as_array() {
        return random.pick(values).clone();
    }
    if let Some(choices) = schema["anyOf"].as_array() {
        return generate(random.pick(choices), random);
    }
    let kind = schema["type"].as_array().map_or(&schema["type"], |kinds| random.pick(kinds));
    match kind.as_str() {
        Some("boolean") => json!(random.one_in(2)),
        Some("integer") => json!(schema["minimum"].as_u64().unwrap_or(1) + random.next() % 4),
        Some("array") => (0..=random.below(2)).map(|_| generate(&schema["items"], random)).collect(),
        // Any other type gets a string. Some keys need the name of a host.
        _ if random.one_in(2) => json!(random.pick(&HOSTS)),
        _ => json!("other"),
    }
}

/// Sets or removes one key. `node` is the name of a server.
pub(super) fn edit(draft: &mut Draft, node: &str, random: &mut Random) {
    let mut leaves = Vec::new();
    collect(&SCHEMA, &draft.root, &[], &[node.to_owned()], &mut leaves);
    let Leaf { path, schema } = random.pick(&leaves);
    let (key, tables) = path.split_last().unwrap();
    let table = tables.iter().fold(&mut draft.root, |table, name| &mut table[name]);
    if table.get(key).is_some() && random.one_in(3) {
        remove(table, key);
    } else {
        table[key] = samples(key, random).unwrap_or_else(|| generate(schema, random));
    }
}
