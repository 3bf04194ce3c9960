//! Probes a server or its binary, and records how it differs from the catalog (`cachewright learn`). Merging the result
//! into a catalog is up to [`cachewright_servers::catalog`].

mod build;
mod commands;
mod config_file;
mod config_info;
mod config_set;
mod facts_file;
mod report;
mod settings;
mod values;

use std::path::Path;

use cachewright_live::redis::{Credentials, RedisClient};
use cachewright_live::{Address, ClientError, Identity, Protocol, STARTUP_SETTINGS, TempServer};
use cachewright_servers::catalog::{Catalog, LearnedFacts, Target, VersionRange, supported_minors};

pub use self::facts_file::{FACTS_FILE_HEADER, facts_file, parameters_file};
pub use self::report::{Aspect, CatalogComparison};
use self::settings::SettingsLearner;

/// Starts a server on loopback in a temporary directory, probes it and stops it. Returns the differences from
/// `baseline`, which defaults to the built-in catalog.
pub fn learn_from_binary(
    binary: &Path,
    arguments: &[String],
    baseline: Option<Catalog>,
) -> Result<(LearnedFacts, CatalogComparison), ClientError> {
    let process = TempServer::new(binary, arguments, Protocol::Redis)?;
    let mut server = process.connect()?;
    let identity = identity(&mut server)?;
    let build = build::detect(&mut server, identity.version)?;
    let mut target = Target::new(identity.engine, VersionRange::exactly(identity.version), build);
    target.catalog = baseline.filter(|baseline| baseline.engine() == target.engine).unwrap_or(target.catalog);
    // The settings that were given at startup, whose values are therefore not the defaults.
    let arguments = arguments.iter().filter_map(|argument| argument.strip_prefix("--"));
    let overridden: Vec<&str> = arguments.chain(STARTUP_SETTINGS).collect();
    let mut report = CatalogComparison::new(identity);

    let settings = SettingsLearner { server: &mut server, target, report: &mut report };
    let settings = settings.learn(binary, &overridden)?;
    let commands = commands::learn(&mut server, &target, &mut report)?;
    Ok((LearnedFacts { engine: target.engine, version: target.versions.first, settings, commands }, report))
}

/// Queries a running server with read-only commands. This finds new settings and commands, but only Valkey 9.2 and
/// later also report which values a setting accepts.
pub fn learn_from_server(
    address: &Address,
    login: Option<&Credentials>,
) -> Result<LearnedFacts, ClientError> {
    let mut server = RedisClient::connect(address, login)?;
    let identity = identity(&mut server)?;
    let build = build::detect_read_only(&mut server)?;
    let target = Target::new(identity.engine, VersionRange::exactly(identity.version), build);
    let mut report = CatalogComparison::new(identity);
    let settings = SettingsLearner { server: &mut server, target, report: &mut report }.learn_read_only()?;
    let commands = commands::learn(&mut server, &target, &mut report)?;
    Ok(LearnedFacts { engine: target.engine, version: target.versions.first, settings, commands })
}

/// Identifies the server, and fails for a Sentinel or a version that is too old.
fn identity(server: &mut RedisClient) -> Result<Identity, ClientError> {
    let identity = server.identity()?;
    if identity.is_sentinel {
        return Err(ClientError::Unusable(
            "it is a Sentinel; run `learn` against a Redis or Valkey server of the same version".to_owned(),
        ));
    }
    let oldest = supported_minors(identity.engine).first();
    if oldest.is_none_or(|oldest| identity.version < oldest.range.first) {
        return Err(ClientError::Unusable(format!(
            "{identity} is older than all versions that are supported"
        )));
    }
    Ok(identity)
}
