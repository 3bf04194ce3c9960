//! Detects the build features of a running server.

use cachewright_live::ClientError;
use cachewright_live::redis::RedisClient;
use cachewright_servers::catalog::{Build, Modules, Version, module};
use cachewright_servers::names::{ACTIVEDEFRAG, REPL_COMPRESSION, TLS_PORT};

use crate::config_set::{ConfigSetProbe, ProbeResult};

/// Like [`detect_read_only`], but also uses `CONFIG SET` to test for active defragmentation.
pub(crate) fn detect(server: &mut RedisClient, version: Version) -> Result<Build, ClientError> {
    let defrag = ConfigSetProbe::new(server, version).probe(ACTIVEDEFRAG, "yes")? == ProbeResult::Accepted;
    Ok(Build { defrag, ..detect_read_only(server)? })
}

/// Assumes support for defragmentation and systemd, which no read-only command shows. TLS is only detectable before
/// 7.0: later builds always list its directives, so names and defaults do not depend on it.
pub(crate) fn detect_read_only(server: &mut RedisClient) -> Result<Build, ClientError> {
    let tls = !server.config_get(TLS_PORT)?.is_empty();
    let compression = !server.config_get(REPL_COMPRESSION)?.is_empty();
    let names = server.info()?.modules;
    let modules = Modules::from_names(names.iter().map(|name| module::canonical_name(name)));
    Ok(Build { tls, defrag: true, systemd: true, compression, modules })
}
