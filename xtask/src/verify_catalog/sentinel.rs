//! Verifies the directives that `SENTINEL SET` and `SENTINEL CONFIG SET` can change. Directives that only exist in the
//! configuration file are not covered.

use std::collections::BTreeMap;

use cachewright_learn::{Aspect, CatalogComparison};
use cachewright_live::ClientError;
use cachewright_live::redis::RedisClient;
use cachewright_servers::catalog::sentinel::{
    SentinelArgKind, SentinelFacts, SentinelScope, behaviour, directives,
};

/// The name of the dummy primary that the sentinel monitors.
const PRIMARY_NAME: &str = "unreachable";

/// Records in `report` where a running sentinel differs from the catalog: whether each directive exists, its default,
/// whether it can be set, and its minimum.
pub(super) fn verify(server: &mut RedisClient, report: &mut CatalogComparison) -> Result<(), ClientError> {
    let engine = report.identity.engine;
    let version = report.identity.version;
    let mut compare = |subject: &str, expected: &str, found: &str| {
        report.record_if_different(Aspect::Sentinel, subject, expected, found);
    };

    // `None` if this version has no `SENTINEL CONFIG`.
    let rows = match server.query_map(&["SENTINEL", "CONFIG", "GET", "*"]) {
        Ok(rows) => Some(rows),
        Err(ClientError::Rejected(_)) => None,
        Err(failure) => return Err(failure),
    };
    let has_config = behaviour(engine, version).is_some_and(|behaviour| behaviour.config_command);
    compare("SENTINEL CONFIG", existence_label(has_config), existence_label(rows.is_some()));
    // Each global setting that the catalog has is removed from this map below.
    let mut unmatched_globals = rows.unwrap_or_default();
    // Nothing listens on port 1, and one Sentinel alone never reaches the quorum.
    server.command(&["SENTINEL", "MONITOR", PRIMARY_NAME, "127.0.0.1", "1", "2"])?;
    let primary = server.query_map(&["SENTINEL", "MASTER", PRIMARY_NAME])?;

    for directive in directives(engine) {
        let Some(facts) = directive.at(version) else { continue };
        let name = facts.name;
        // Global directives are set with `SENTINEL CONFIG SET`.
        if directive.scope == SentinelScope::Global {
            let found = unmatched_globals.remove(name);
            compare(name, existence_label(facts.config_set && has_config), existence_label(found.is_some()));
            if let Some(value) = found {
                // Without a default in the catalog, any value matches.
                compare(name, facts.default.unwrap_or(&value), &value);
                let is_settable = is_known_option(server, &["SENTINEL", "CONFIG", "SET", name, &value])?;
                compare(name, existence_label(true), existence_label(is_settable));
            }
            continue;
        }

        // The others belong to one primary, and are set with `SENTINEL SET`.
        if let Some((value, default)) = primary.get(name).zip(facts.default) {
            compare(name, default, value);
        }
        // If the catalog says that a directive cannot be set, try its own name, which the server must not know.
        let option = facts.sentinel_set.unwrap_or(name);
        let values = sample_values(facts, option, &primary);
        let mut command = vec!["SENTINEL", "SET", PRIMARY_NAME, option];
        command.extend(values.iter().map(String::as_str));
        let can_be_set = facts.sentinel_set.is_some();
        compare(name, existence_label(can_be_set), existence_label(is_known_option(server, &command)?));
        // An integer below the minimum must be rejected. Values in the range are not tested: for some options,
        // `SENTINEL SET` rejects values that the file accepts.
        if let Some(SentinelArgKind::Atoi(numeric)) = facts.args.last().map(|arg| arg.kind)
            && can_be_set
            && numeric.min > i32::MIN.into()
        {
            let below = (numeric.min - 1).to_string();
            let rejected = server.command(&["SENTINEL", "SET", PRIMARY_NAME, option, &below]).is_err();
            compare(&format!("{option} {below}"), "rejected", if rejected { "rejected" } else { "accepted" });
        }
    }
    // The remaining rows must be redis.conf directives, such as `loglevel`.
    for name in unmatched_globals
        .keys()
        .filter(|name| cachewright_servers::catalog::directive(engine, name).is_none())
    {
        compare(name, existence_label(false), existence_label(true));
    }
    Ok(())
}

/// A valid value for each argument of `SENTINEL SET`. An integer keeps its value from `rows`, the reply to `SENTINEL
/// MASTER`. The option `quorum` belongs to the directive `monitor`, and only sets its last argument.
fn sample_values(facts: &SentinelFacts, option: &str, rows: &BTreeMap<String, String>) -> Vec<String> {
    let args =
        if option == "quorum" { &facts.args[facts.args.len().saturating_sub(1)..] } else { facts.args };
    args.iter()
        .map(|arg| match arg.kind {
            SentinelArgKind::Atoi(_) => {
                let current = rows.get(option).map(String::as_str).or(facts.default);
                current.unwrap_or("1").to_owned()
            }
            SentinelArgKind::Bool => "no".to_owned(),
            SentinelArgKind::Host => "127.0.0.1".to_owned(),
            SentinelArgKind::Executable => "/bin/true".to_owned(),
            SentinelArgKind::Id => "0".repeat(40),
            SentinelArgKind::Epoch => "0".to_owned(),
            SentinelArgKind::Text => "x".to_owned(),
        })
        .collect()
}

/// Whether the server knows the option; it may still reject the value.
fn is_known_option(server: &mut RedisClient, command: &[&str]) -> Result<bool, ClientError> {
    match server.command(command) {
        Ok(_) => Ok(true),
        Err(ClientError::Rejected(message)) => Ok(!message.contains("Unknown option")),
        Err(failure) => Err(failure),
    }
}

fn existence_label(exists: bool) -> &'static str {
    if exists { "exists" } else { "does not exist" }
}
