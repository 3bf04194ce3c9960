//! Detects the type of a configuration file from its path and content.

use std::path::Path;

use cachewright_diagnostic::closest_match;
use cachewright_files::is_majority;
use cachewright_servers::catalog;
use cachewright_servers::catalog::Engine;
use cachewright_servers::names::{
    APPENDFSYNC, APPENDONLY, CLUSTER_ENABLED, DBFILENAME, MAXMEMORY, MONITOR, PROTECTED_MODE, REPLICAOF,
    REQUIREPASS, SAVE, SLAVEOF, USER,
};
use cachewright_servers::text::code_lines;

use super::format::{extension, file_name, first_word, mentions_server};

/// The variables of `/etc/sysconfig/memcached`, the only environment file that is known to hold no secrets.
const SYSCONFIG_VARIABLES: [&str; 5] = ["PORT", "USER", "MAXCONN", "CACHESIZE", "OPTIONS"];
/// Directives that no other program has, by their beginning.
const DISTINCTIVE_PREFIXES: [&str; 10] = [
    MAXMEMORY,
    APPENDONLY,
    APPENDFSYNC,
    REQUIREPASS,
    REPLICAOF,
    SLAVEOF,
    DBFILENAME,
    CLUSTER_ENABLED,
    PROTECTED_MODE,
    "sentinel monitor",
];
/// Looking for typos is slow, so the file of another program is rejected after this many lines.
const SAMPLE_LINES: usize = 50;
const ENGINES: [Engine; 2] = [Engine::Redis, Engine::Valkey];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigKind {
    /// redis.conf or valkey.conf.
    Server,
    /// sentinel.conf.
    Sentinel,
    /// users.acl.
    Acl,
    /// memcached.conf, a sysconfig file or a command line.
    Memcached,
}

impl ConfigKind {
    /// Returns `None` for a spec, and for the configuration of any other program.
    pub fn detect(path: &Path, text: &str) -> Option<ConfigKind> {
        let (name, lines) = (file_name(path), || code_lines(text).map(str::trim));
        let is_conf = extension(path) == "conf";
        if name.contains("memcached") && lines().any(|line| line.starts_with("CACHESIZE=")) {
            return Some(ConfigKind::Memcached);
        }
        let is_recognized = match extension(path) {
            "toml" | "json" => false,
            extension if lines().next().is_none() => is_conf || extension == "acl",
            _ => is_server_config(text) || is_conf && is_malformed_config(path, text),
        };
        if !is_recognized {
            return None;
        }
        let is_named = |line: &str, name: &str| first_word(line).eq_ignore_ascii_case(name);
        let is_monitor =
            |line: &str| is_named(line, "sentinel") && line.split_whitespace().nth(1) == Some(MONITOR);
        let suggests_sentinel = name.contains("sentinel") || lines().any(|line| line.trim() == "port 26379");
        let options = lines().filter(|line| is_sysconfig_line(line) || line.starts_with('-')).count();
        Some(if options > 0 && 2 * options >= lines().count() {
            ConfigKind::Memcached
        } else if !is_conf && lines().all(|line| is_named(line, USER)) || extension(path) == "acl" {
            ConfigKind::Acl
        } else if lines().any(is_monitor) || suggests_sentinel && !lines().any(is_data_setting) {
            ConfigKind::Sentinel
        } else {
            ConfigKind::Server
        })
    }
}

/// Whether most lines are those of a redis.conf, a sentinel.conf, an ACL file, or memcached's options or sysconfig file.
pub(crate) fn is_server_config(text: &str) -> bool {
    let lines = code_lines(text.trim_start_matches('\u{feff}')).map(str::trim);
    // collectd's plugin blocks consist of `Port`, `Timeout` and the like.
    let has_blocks = lines.clone().any(|line| line.starts_with("</"));
    let recognized = lines.clone().map(is_config_line);
    lines.clone().all(is_sysconfig_line)
        || !has_blocks && is_majority(recognized.clone().take(SAMPLE_LINES)) && is_majority(recognized)
}

/// Whether a file is meant for a server, although most of its lines are wrong, as in `maxmemory=1gb`.
fn is_malformed_config(path: &Path, text: &str) -> bool {
    let is_evidence = |line: &str| {
        DISTINCTIVE_PREFIXES.iter().any(|prefix| line.starts_with(prefix))
            || has_server_name(path) && is_config_line(line)
    };
    code_lines(text).any(is_evidence) && !code_lines(text).any(|line| line.starts_with(['[', '<', '}']))
}

/// Whether the name of a file or of its directory suggests a server.
pub(crate) fn has_server_name(path: &Path) -> bool {
    path.iter().rev().take(2).any(|part| mentions_server(part.as_encoded_bytes()))
        || file_name(path).contains("sentinel")
}

pub(crate) fn is_distinctive_line(line: &str) -> bool {
    let is_acl_user =
        line.starts_with("user ") && (line.contains(" +@") || line.contains(" ~") && line.contains(" +"));
    is_acl_user || DISTINCTIVE_PREFIXES.iter().any(|prefix| line.starts_with(prefix)) && is_config_line(line)
}

pub(crate) fn is_directive(name: &str) -> bool {
    name == "sentinel" || ENGINES.into_iter().any(|engine| catalog::directive(engine, name).is_some())
}

/// Whether any server, Sentinel or memcached has a setting of this name.
pub fn is_setting_name(name: &str) -> bool {
    is_directive(name)
        || name.len() > 1 && catalog::memcached::option(name).is_some()
        || ENGINES.into_iter().any(|engine| catalog::sentinel::directive(engine, name).is_some())
}

fn is_data_setting(line: &str) -> bool {
    [REPLICAOF, SLAVEOF, APPENDONLY, MAXMEMORY, SAVE].contains(&first_word(line))
}

fn is_sysconfig_line(line: &str) -> bool {
    line.split_once('=').is_some_and(|(name, _)| SYSCONFIG_VARIABLES.contains(&name))
}

fn is_config_line(line: &str) -> bool {
    let (name, value) = line.split_once([' ', '\t']).unwrap_or((line, ""));
    if let Some(memcached_option) = name.strip_prefix("--").or(name.strip_prefix('-')) {
        let is_short = memcached_option.trim_end_matches(|c: char| c.is_ascii_digit()).len() == 1;
        let long_name = memcached_option.split('=').next().unwrap_or_default();
        return is_short || name == "-vv" || catalog::memcached::option(long_name).is_some();
    }
    // `port = 1`, `port: 1` and `user nginx;` are other formats.
    if name.contains(['=', ':', '['])
        || value.trim_start().starts_with('=')
        || value.ends_with([';', '{']) && name != REQUIREPASS
    {
        return false;
    }
    let known_names = ENGINES.into_iter().flat_map(catalog::directives).map(|directive| directive.name);
    is_directive(name) || closest_match(name, known_names.chain(["sentinel", USER])).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_recognized_by_their_text() {
        let detect = |path: &str, text: &str| ConfigKind::detect(Path::new(path), text);
        for (path, text, kind) in [
            ("redis.conf", "# Redis\n\nport 6379\n", Some(ConfigKind::Server)),
            ("-", "maxmemory 1gb", Some(ConfigKind::Server)),
            ("sentinel/redis.conf", "port 6379\n", Some(ConfigKind::Server)),
            ("security.conf", "user default off\n", Some(ConfigKind::Server)),
            ("a.conf", "port 26379\n", Some(ConfigKind::Sentinel)),
            ("empty.conf", "", Some(ConfigKind::Server)),
            ("-", "port 26379\nsentinel monitor m 10.0.0.1 6379 2\n", Some(ConfigKind::Sentinel)),
            ("-", "user default off\nuser a on >b ~* +@all\n", Some(ConfigKind::Acl)),
            (
                "memcached.conf",
                "# run it\n-d\nlogfile /var/log/memcached.log\n-m 64\n",
                Some(ConfigKind::Memcached),
            ),
            ("memcached", "PORT=\"11211\"\nCACHESIZE=\"64\"\n", Some(ConfigKind::Memcached)),
            ("-", "# a spec\nformat = 1\n", None),
            ("-", "[redis.s]\n", None),
            ("-", "{\"format\": 1}", None),
            ("-", "", None),
            ("shop.toml", "port 6379", None),
        ] {
            assert_eq!(detect(path, text), kind, "{path}: {text}");
        }
    }
}
