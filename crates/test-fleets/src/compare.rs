//! Compares a running server with the model.

use std::collections::BTreeMap;
use std::path::Path;

use cachewright_model::{ConfigRow, Deployment, ExpectedValue, Node, RuntimeFactor, listed_config};
use cachewright_servers::catalog::Version;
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

/// Compares CONFIG GET * with the expected values of the node, row by row, in both directions.
pub fn config(
    instance: &RunningServer,
    deployment: &Deployment,
    node: &Node,
    passwords: Option<&Passwords>,
) -> ConfigComparison {
    let mut connection = instance.connect().unwrap();
    let actual: BTreeMap<String, Vec<u8>> =
        redis::cmd("CONFIG").arg("GET").arg("*").query(&mut connection).expect("CONFIG GET *");
    let version = instance.server().catalog_version();
    let rows = listed_config(deployment, node, version);
    let mut comparison = ConfigComparison::default();
    for (name, row) in &rows {
        comparison.rows += 1;
        comparison.rows_set_by_spec += usize::from(row.setting.is_some());
        let Some(actual) = actual.get(*name) else {
            comparison.mismatches.push(format!("{name} is not printed"));
            continue;
        };
        if let Some(expected) = difference(row, version, actual, passwords) {
            let actual = String::from_utf8_lossy(actual);
            comparison.mismatches.push(format!("{name} prints {actual:?}, expected {expected}"));
        }
    }
    for name in actual.keys().filter(|name| !rows.contains_key(name.as_str())) {
        comparison.mismatches.push(format!("{name} is printed and not expected"));
    }
    comparison
}

/// The expected value if it differs.
fn difference(
    row: &ConfigRow<'_>,
    version: Version,
    actual: &[u8],
    passwords: Option<&Passwords>,
) -> Option<String> {
    let text = |value: &Value| value.to_config_get(row.directive, version);
    let quoted = |expected: Vec<u8>| format!("{:?}", String::from_utf8_lossy(&expected));
    match &row.expected {
        ExpectedValue::Value(value) => {
            let expected = text(value);
            (expected != actual).then(|| quoted(expected))
        }
        ExpectedValue::Secret(reference) => {
            let expected = passwords.map(|known| known.value(reference).into_bytes()).unwrap_or_default();
            (expected != actual).then(|| quoted(expected))
        }
        ExpectedValue::RuntimeDependent(RuntimeFactor::ResolvedDir, Some(value)) => {
            let declared = String::from_utf8(text(value)).unwrap();
            let real = Path::new(&declared).canonicalize().unwrap().into_os_string().into_encoded_bytes();
            (real != actual).then(|| quoted(real))
        }
        ExpectedValue::RuntimeDependent(RuntimeFactor::OpenFiles, Some(Value::Integer(max))) => {
            let number: Option<i128> = std::str::from_utf8(actual).ok()?.parse().ok();
            number.is_none_or(|number| number > *max).then(|| format!("at most {max}"))
        }
        ExpectedValue::RuntimeDependent(RuntimeFactor::PidFile, _) => {
            actual.is_empty().then(|| "a file".to_owned())
        }
        ExpectedValue::RuntimeDependent(RuntimeFactor::Role, Some(value)) => {
            let expected = text(value);
            (expected != actual).then(|| quoted(expected))
        }
        ExpectedValue::RuntimeDependent(..) => None,
    }
}
