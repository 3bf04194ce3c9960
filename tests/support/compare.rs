//! Compares a running server with the model.

use std::collections::BTreeMap;
use std::path::Path;

use cachewright::model::{ConfigRow, Deployment, ExpectedValue, Node, RuntimeFactor, listed_config};
use cachewright::servers::catalog::Version;
use cachewright::servers::value::Value;

use super::passwords::Passwords;
use super::running::RunningServer;

#[derive(Debug, Default)]
pub(crate) struct ConfigComparison {
    /// The number of rows of CONFIG GET * that were compared with the model.
    pub(crate) rows: usize,
    /// The number of these that the spec sets.
    pub(crate) set: usize,
    pub(crate) mismatches: Vec<String>,
}

/// Compares CONFIG GET * with the expected values of the node, row by row, in both directions.
pub(crate) fn config(
    running: &RunningServer,
    deployment: &Deployment,
    node: &Node,
    passwords: Option<&Passwords>,
) -> ConfigComparison {
    let mut connection = running.connect().unwrap();
    let printed: BTreeMap<String, Vec<u8>> =
        redis::cmd("CONFIG").arg("GET").arg("*").query(&mut connection).expect("CONFIG GET *");
    let version = running.server().catalog_version();
    let rows = listed_config(deployment, node, version);
    let mut compared = ConfigComparison::default();
    for (name, row) in &rows {
        compared.rows += 1;
        compared.set += usize::from(row.setting.is_some());
        let Some(printed) = printed.get(*name) else {
            compared.mismatches.push(format!("{name} is not printed"));
            continue;
        };
        if let Some(expected) = difference(row, version, printed, passwords) {
            let printed = String::from_utf8_lossy(printed);
            compared.mismatches.push(format!("{name} prints {printed:?}, expected {expected}"));
        }
    }
    for name in printed.keys().filter(|name| !rows.contains_key(name.as_str())) {
        compared.mismatches.push(format!("{name} is printed and not expected"));
    }
    compared
}

/// The expected value if it differs.
fn difference(
    row: &ConfigRow<'_>,
    version: Version,
    printed: &[u8],
    passwords: Option<&Passwords>,
) -> Option<String> {
    let text = |value: &Value| value.printed(row.directive, version);
    let quoted = |expected: Vec<u8>| format!("{:?}", String::from_utf8_lossy(&expected));
    match &row.expected {
        ExpectedValue::Value(value) => {
            let expected = text(value);
            (expected != printed).then(|| quoted(expected))
        }
        ExpectedValue::Secret(reference) => {
            let expected = passwords.map(|known| known.value(reference).into_bytes()).unwrap_or_default();
            (expected != printed).then(|| quoted(expected))
        }
        ExpectedValue::RuntimeDependent(RuntimeFactor::ResolvedDir, Some(value)) => {
            let declared = String::from_utf8(text(value)).unwrap();
            let real = Path::new(&declared).canonicalize().unwrap().into_os_string().into_encoded_bytes();
            (real != printed).then(|| quoted(real))
        }
        ExpectedValue::RuntimeDependent(RuntimeFactor::OpenFiles, Some(Value::Integer(max))) => {
            let number: Option<i128> = std::str::from_utf8(printed).ok()?.parse().ok();
            number.is_none_or(|number| number > *max).then(|| format!("at most {max}"))
        }
        ExpectedValue::RuntimeDependent(RuntimeFactor::PidFile, _) => {
            printed.is_empty().then(|| "a file".to_owned())
        }
        ExpectedValue::RuntimeDependent(RuntimeFactor::Role, Some(value)) => {
            let expected = text(value);
            (expected != printed).then(|| quoted(expected))
        }
        ExpectedValue::RuntimeDependent(..) => None,
    }
}
