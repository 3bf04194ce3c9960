//! Prepares the catalog, which most commands read at their start: as JSON, because that parses much faster than TOML, and
//! with an index, so that only the directives in use are parsed. It also generates a constant for the name of each setting.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::fmt::Write as _;
use std::path::PathBuf;
use std::{env, fs};

use serde_json::{Map, Value};

/// The tables of sentinel.toml and memcached.toml that do not describe a setting.
const OTHER_TABLES: [&str; 2] = ["meta", "limits"];

fn main() -> Result<(), Box<dyn Error>> {
    let out_dir = PathBuf::from(env::var("OUT_DIR")?);
    let (mut index, mut secrets) = (String::new(), Vec::new());
    let mut setting_names = BTreeSet::new();
    for file in ["acl", "commands", "directives", "memcached", "sentinel", "versions"] {
        let path = format!("../../schemas/{file}.toml");
        println!("cargo::rerun-if-changed={path}");
        let table: Map<String, Value> =
            toml::from_str(&fs::read_to_string(&path)?).unwrap_or_else(|error| panic!("{path}: {error}"));
        fs::write(out_dir.join(format!("{file}.json")), serde_json::to_string(&table)?)?;
        if !["directives", "memcached", "sentinel"].contains(&file) {
            continue;
        }
        for (key, entry) in table.iter().filter(|(key, _)| !OTHER_TABLES.contains(&key.as_str())) {
            let names = names(key, entry);
            setting_names.extend(names.iter().map(ToString::to_string));
            if file == "directives" {
                let json = Value::Object(Map::from_iter([(key.clone(), entry.clone())])).to_string();
                writeln!(index, "({names:?}, {json:?}),", names = names.join(" "))?;
            }
            if entry["secret"] == true {
                secrets.extend(names.into_iter().map(str::to_owned));
            }
        }
    }
    fs::write(out_dir.join("directives.rs"), format!("&[{index}]"))?;
    fs::write(out_dir.join("secret_names.rs"), format!("&{secrets:?}"))?;
    fs::write(out_dir.join("services.rs"), format!("&{:?}", services()?))?;
    fs::write(out_dir.join("names.rs"), name_constants(&setting_names)?)?;
    Ok(())
}

/// The source of the module `names`.
fn name_constants(names: &BTreeSet<String>) -> Result<String, std::fmt::Error> {
    let mut constants = BTreeMap::new();
    for name in names {
        // `bio-cpulist` and its old spelling `bio_cpulist` would get the same constant. The current one sorts first.
        constants.entry(name.to_uppercase().replace(['-', '.'], "_")).or_insert(name);
    }
    let mut source = format!("const ALL: &[&str] = &{:?};\n", Vec::from_iter(names));
    for (constant, name) in constants {
        writeln!(source, "#[doc = \"`{name}`\"]\npub const {constant}: &str = {name:?};")?;
    }
    Ok(source)
}

/// The name and the table of each platform that is a managed service. A table is named after its platform. With
/// `extends`, it takes the keys that it lacks from the table of that name.
fn services() -> Result<Vec<(String, String)>, Box<dyn Error>> {
    let read = |name: &str| {
        let path = format!("../../schemas/{name}.toml");
        println!("cargo::rerun-if-changed={path}");
        fs::read_to_string(&path).unwrap_or_else(|error| panic!("{path}: {error}"))
    };
    let platforms: Value = toml::from_str(&read("platforms"))?;
    let rows = platforms["platform"].as_array().into_iter().flatten();
    let names = rows.filter(|row| row["runs-on"] == "service").filter_map(|row| row["name"].as_str());
    let mut services = Vec::new();
    for name in names {
        let mut table: toml::Table = toml::from_str(&read(name))?;
        if let Some(toml::Value::String(base)) = table.remove("extends") {
            table = toml::from_str::<toml::Table>(&read(&base))?.into_iter().chain(table).collect();
        }
        services.push((name.to_owned(), toml::to_string(&table)?));
    }
    Ok(services)
}

/// The names and aliases of an entry in all versions.
fn names<'a>(key: &'a str, entry: &'a Value) -> Vec<&'a str> {
    let states = entry["from"].as_object().into_iter().flat_map(Map::values).chain([entry]);
    let others =
        states.flat_map(|state| state["aliases"].as_array().into_iter().flatten().chain([&state["name"]]));
    others.filter_map(Value::as_str).chain([key]).collect()
}
