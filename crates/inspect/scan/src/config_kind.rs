//! Detects the type of a configuration file from its path and content.

use std::path::Path;

use cachewright_diagnostic::{characters, closest_match};
use cachewright_files::is_majority;
use cachewright_servers::catalog;
use cachewright_servers::catalog::Engine;
use cachewright_servers::names::{
    APPENDFSYNC, APPENDONLY, CLUSTER_ENABLED, DBFILENAME, MAXMEMORY, MONITOR, PROTECTED_MODE, REPLICAOF,
    REQUIREPASS, SAVE, SLAVEOF, USER,
};
use cachewright_servers::text::code_lines;

use crate::glance::{extension, file_name, first_word, head_lines, mentions_server};

/// The variables of `/etc/sysconfig/memcached`, the only environment file that is known to hold no secrets.
const SYSCONFIG_VARIABLES: [&str; 5] = ["PORT", "USER", "MAXCONN", "CACHESIZE", "OPTIONS"];
/// A line that starts with one of these is not from the configuration of another program.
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

/// The format of a file that a server reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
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
        let name = file_name(path);
        let lines: Vec<&str> = head_lines(text).map(str::trim).collect();
        // A sysconfig file, such as /etc/sysconfig/memcached.
        if name.contains("memcached") && lines.iter().any(|line| line.starts_with("CACHESIZE=")) {
            return Some(ConfigKind::Memcached);
        }

        // First decide whether the file is for any server. If it is empty, only its extension can tell.
        let is_conf = extension(path) == "conf";
        let is_acl = extension(path) == "acl";
        let is_recognized = match extension(path) {
            "toml" | "json" => false,
            _ if lines.is_empty() => is_conf || is_acl,
            _ => is_server_config(text) || (is_conf && is_malformed_config(path, text)),
        };
        if !is_recognized {
            return None;
        }

        // Then decide for which. A `.conf` can consist of `user` lines too, and is no ACL file.
        let has_only_users = lines.iter().all(|line| has_directive_name(line, USER));
        Some(if are_memcached_options(&lines) {
            ConfigKind::Memcached
        } else if is_acl || (has_only_users && !is_conf) {
            ConfigKind::Acl
        } else if is_sentinel_config(&name, &lines) {
            ConfigKind::Sentinel
        } else {
            ConfigKind::Server
        })
    }
}

fn has_directive_name(line: &str, name: &str) -> bool {
    first_word(line).eq_ignore_ascii_case(name)
}

/// Whether at least half of the lines are memcached options or sysconfig variables.
fn are_memcached_options(lines: &[&str]) -> bool {
    let options = lines.iter().filter(|line| is_sysconfig_line(line) || line.starts_with('-')).count();
    options > 0 && 2 * options >= lines.len()
}

/// A `sentinel monitor` line is proof. The file name and the port are only hints, which a setting for data overrules.
fn is_sentinel_config(file_name: &str, lines: &[&str]) -> bool {
    let has_monitor = lines
        .iter()
        .any(|line| has_directive_name(line, "sentinel") && line.split_whitespace().nth(1) == Some(MONITOR));
    let suggests_sentinel = file_name.contains("sentinel") || lines.contains(&"port 26379");
    has_monitor || (suggests_sentinel && !lines.iter().copied().any(is_data_setting))
}

/// Whether most lines belong in a redis.conf, a sentinel.conf, an ACL file, or memcached's options or sysconfig file.
pub(crate) fn is_server_config(text: &str) -> bool {
    // A byte order mark or a no-break space is a mistake in such a file, and must not keep it from being checked.
    let text = characters::as_seen(text);
    let lines = head_lines(&text).map(str::trim);
    if lines.clone().all(is_sysconfig_line) {
        return true;
    }
    // collectd's plugin blocks consist of `Port`, `Timeout` and the like.
    let has_blocks = lines.clone().any(|line| line.starts_with("</"));
    let recognized = lines.map(is_config_line);
    !has_blocks && is_majority(recognized.clone().take(SAMPLE_LINES)) && is_majority(recognized)
}

/// Whether a file is meant for a server, although most of its lines are wrong, as in `maxmemory=1gb`.
fn is_malformed_config(path: &Path, text: &str) -> bool {
    let has_server_line = code_lines(text).any(|line| {
        has_distinctive_prefix(line)
            || is_distinctive_line(line)
            || (has_server_name(path) && is_config_line(line))
    });
    // Sections and blocks belong to other formats, such as INI.
    let has_sections = code_lines(text).any(|line| line.starts_with(['[', '<', '}']));
    has_server_line && !has_sections
}

fn has_distinctive_prefix(line: &str) -> bool {
    DISTINCTIVE_PREFIXES.iter().any(|prefix| line.starts_with(prefix))
}

/// Whether the name of a file or of its directory suggests a server.
pub(crate) fn has_server_name(path: &Path) -> bool {
    path.iter().rev().take(2).any(|part| mentions_server(part.as_encoded_bytes()))
        || file_name(path).contains("sentinel")
}

/// Whether one line is enough to show that its file is a server's configuration or ACL file.
pub(crate) fn is_distinctive_line(line: &str) -> bool {
    let has_acl_rules = line.contains(" +@") || (line.contains(" ~") && line.contains(" +"));
    let is_acl_user = line.starts_with("user ") && has_acl_rules;
    is_acl_user || (has_distinctive_prefix(line) && is_config_line(line))
}

pub(crate) fn is_directive(name: &str) -> bool {
    name == "sentinel" || ENGINES.into_iter().any(|engine| catalog::directive(engine, name).is_some())
}

/// Whether any server, Sentinel or memcached has a setting of this name.
pub fn is_setting_name(name: &str) -> bool {
    is_directive(name)
        || (name.len() > 1 && catalog::memcached::option(name).is_some())
        || ENGINES.into_iter().any(|engine| catalog::sentinel::directive(engine, name).is_some())
}

fn is_data_setting(line: &str) -> bool {
    [REPLICAOF, SLAVEOF, APPENDONLY, MAXMEMORY, SAVE].contains(&first_word(line))
}

fn is_sysconfig_line(line: &str) -> bool {
    line.split_once('=').is_some_and(|(name, _)| SYSCONFIG_VARIABLES.contains(&name))
}

/// Whether a line is a memcached option, or starts with a directive or a typo of one.
fn is_config_line(line: &str) -> bool {
    let (name, value) = line.split_once([' ', '\t']).unwrap_or((line, ""));
    if let Some(memcached_option) = name.strip_prefix("--").or(name.strip_prefix('-')) {
        // One letter, perhaps with a number, as in `-m64`.
        let is_short = memcached_option.trim_end_matches(|c: char| c.is_ascii_digit()).len() == 1;
        let long_name = memcached_option.split('=').next().unwrap_or_default();
        return is_short || name == "-vv" || catalog::memcached::option(long_name).is_some();
    }
    // `port = 1`, `port: 1` and `user nginx;` are other formats. A password can end in any character.
    if name.contains(['=', ':', '['])
        || value.trim_start().starts_with('=')
        || (value.ends_with([';', '{']) && name != REQUIREPASS)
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
