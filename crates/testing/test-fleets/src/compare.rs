//! Compares a running server with the model.

use std::collections::BTreeMap;
use std::path::Path;

use cachewright_model::{
    AnyNode, ConfigValue, Deployment, Model, NoSecrets, Node, NodeKind, ServerConfig, Setting, SettingKey,
    UnknownValue, is_reported,
};
use cachewright_servers::catalog::{
    ConfigGetVisibility, Directive, SettingOwner, Target, Version, VersionRange, directives,
};
use cachewright_servers::value::Value;
use cachewright_test_servers::running_server::RunningServer;

use crate::passwords::Passwords;

#[derive(Debug, Default)]
pub struct ConfigComparison {
    /// The number of rows of CONFIG GET * that were compared with the model.
    pub rows: usize,
    /// The number of these that the spec sets.
    pub rows_set_by_spec: usize,
    pub mismatches: Vec<String>,
}

/// Compares `CONFIG GET *` with the values that the model expects for the node. Missing and unexpected rows are
/// mismatches too. `passwords` resolves the secrets of the spec; without it, they are expected to be empty.
pub fn config(
    instance: &RunningServer,
    model: &Model,
    deployment: &Deployment,
    node: &Node,
    passwords: Option<&Passwords>,
) -> ConfigComparison {
    let mut connection = instance.connect().unwrap();
    let actual: BTreeMap<String, Vec<u8>> =
        redis::cmd("CONFIG").arg("GET").arg("*").query(&mut connection).expect("CONFIG GET *");
    let version = instance.server().catalog_version();
    let target = Target { versions: VersionRange::exactly(version), ..deployment.target };
    let declared = ServerConfig::from_node(model, &AnyNode::new(deployment, node), target, &NoSecrets);
    let rows = listed_directives(&target);
    let mut comparison = ConfigComparison::default();
    for (name, directive) in &rows {
        // `replicaof` belongs to the server, and is not in the rendered file: start.sh adds it. So expect the default,
        // which is what an empty `ServerConfig` has.
        let entry = if directive.owner == SettingOwner::Server {
            ServerConfig::new(NodeKind::Server, target).in_effect(name)
        } else {
            declared.in_effect(name)
        };
        comparison.rows += 1;
        comparison.rows_set_by_spec += usize::from(entry.origin.is_configured());
        let Some(actual) = actual.get(*name) else {
            comparison.mismatches.push(format!("{name} is not printed"));
            continue;
        };
        if let Some(expected) = difference(directive, &entry, version, actual, passwords) {
            let actual = String::from_utf8_lossy(actual);
            comparison.mismatches.push(format!("{name} prints {actual:?}, expected {expected}"));
        }
    }
    for name in actual.keys().filter(|name| !rows.contains_key(name.as_str())) {
        comparison.mismatches.push(format!("{name} is printed and not expected"));
    }
    comparison
}

/// The directive of each row of `CONFIG GET *`. Aliases have rows of their own. Some directives are listed only under
/// an alias, and hidden ones (`ByExactName`) not at all.
fn listed_directives(target: &Target) -> BTreeMap<&'static str, &'static Directive> {
    let mut rows = BTreeMap::new();
    for &directive in directives(target) {
        let Some(facts) = directive.at(target.versions.last) else { continue };
        let key = SettingKey::setting(target, directive.name);
        if !is_reported(NodeKind::Server, target, &key) || facts.shown == ConfigGetVisibility::ByExactName {
            continue;
        }
        if facts.shown == ConfigGetVisibility::Listed {
            rows.insert(facts.name, directive);
        }
        rows.extend(facts.aliases.iter().map(|alias| (*alias, directive)));
    }
    rows
}

/// Describes the expected value if `actual` differs from it. This compares bytes, so that it does not rely on the comparison of `drift`.
fn difference(
    directive: &Directive,
    entry: &Setting,
    version: Version,
    actual: &[u8],
    passwords: Option<&Passwords>,
) -> Option<String> {
    let expected = match (directive.name, &entry.value) {
        // Servers report the directory with symbolic links resolved.
        ("dir", ConfigValue::Known(path)) => {
            Path::new(&path.to_string()).canonicalize().unwrap().into_os_string().into_encoded_bytes()
        }
        // Servers lower it if they may not open enough files.
        ("maxclients", ConfigValue::Known(Value::Integer(max))) => {
            let number: Option<i128> = std::str::from_utf8(actual).ok()?.parse().ok();
            return number.is_none_or(|number| number > *max).then(|| format!("at most {max}"));
        }
        // The model does not know this default, so any file name will do.
        ("pidfile", ConfigValue::Unknown(UnknownValue::VaryingDefault)) => {
            return actual.is_empty().then(|| "a file".to_owned());
        }
        (_, ConfigValue::Known(value)) => value.to_config_get(directive, version),
        (_, ConfigValue::Secret { reference: Some(reference), .. }) => {
            passwords.map_or_default(|known| known.value(reference).into_bytes())
        }
        (_, ConfigValue::Unset) => Vec::new(),
        // The model does not know the value, so there is nothing to compare.
        _ => return None,
    };
    (expected != actual).then(|| format!("{:?}", String::from_utf8_lossy(&expected)))
}
