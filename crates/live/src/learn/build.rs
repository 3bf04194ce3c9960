//! Detects the build features of a running server.

use cachewright_servers::catalog::{Build, Feature, Modules, Version};

use super::config_set::{ConfigSetProbe, ProbeResult};
use crate::ClientError;
use crate::redis::RedisClient;

/// Like [`detect_read_only`], but also uses `CONFIG SET` to test for active defragmentation.
pub(super) fn detect(server: &mut RedisClient, version: Version) -> Result<Build, ClientError> {
    let defrag = ConfigSetProbe::new(server, version).probe("activedefrag", "yes")? == ProbeResult::Accepted;
    Ok(Build { defrag, ..detect_read_only(server)? })
}

/// Assumes support for defragmentation and systemd, which no read-only command shows. TLS is only detectable before
/// 7.0: later builds always list its directives, so names and defaults do not depend on it.
pub(super) fn detect_read_only(server: &mut RedisClient) -> Result<Build, ClientError> {
    let tls = !server.config_get("tls-port")?.is_empty();
    let modules = match server.query_strings(&["MODULE", "LIST"]) {
        Ok(loaded) => loaded.iter().fold(Modules::NONE, |modules, name| match name.as_str() {
            "search" => modules.with(Feature::Search),
            "ReJSON" => modules.with(Feature::Json),
            "timeseries" => modules.with(Feature::Timeseries),
            "bf" => modules.with(Feature::Bloom),
            // Part of every Redis since 8.0.
            "vectorset" => modules,
            _ => Modules::UNKNOWN,
        }),
        Err(ClientError::Rejected(_)) => Modules::NONE,
        Err(error) => return Err(error),
    };
    Ok(Build { tls, defrag: true, systemd: true, modules })
}
