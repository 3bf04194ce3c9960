//! Detects the type of a configuration file from its path and content.

use std::ffi::OsStr;
use std::path::Path;

use crate::servers::text::conf::{ConfDirective, ConfDoc};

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
    /// Returns `None` for a spec.
    pub fn detect(path: &Path, text: &str) -> Option<ConfigKind> {
        let is_spec = |extension: &OsStr| extension == "toml" || extension == "json";
        if path.extension().is_some_and(is_spec) {
            return None;
        }
        let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
        let Some(first) = lines.next() else { return path.extension().map(|_| ConfigKind::Server) };
        // A spec starts with a key or a table header. Sysconfig variables are upper case.
        let key = first.split_once('=').map(|(key, _)| key.trim_end());
        if first.starts_with(['[', '{']) {
            return None;
        }
        if let Some(key) = key.filter(|key| !key.contains([' ', '\t'])) {
            let is_variable = key.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_');
            if is_variable || key.starts_with('-') {
                return Some(ConfigKind::Memcached);
            }
            path.extension().filter(|extension| *extension == "conf")?;
        }
        if first.starts_with('-')
            || text.lines().any(|line| line.starts_with("-m ") || line.starts_with("-p "))
        {
            return Some(ConfigKind::Memcached);
        }
        let doc = ConfDoc::parse(text);
        let mut directives = doc.directives().map(|(_, line)| line).peekable();
        let is_monitor = |line: &ConfDirective| {
            line.has_name("sentinel")
                && line.args.first().is_some_and(|arg| arg.to_string_lossy() == "monitor")
        };
        let has_sentinel_path =
            path.iter().rev().take(2).any(|part| part.to_string_lossy().contains("sentinel"));
        if has_sentinel_path || doc.directives().any(|(_, line)| is_monitor(line)) {
            return Some(ConfigKind::Sentinel);
        }
        let only_users = directives.peek().is_some() && directives.all(|line| line.has_name("user"));
        Some(if only_users { ConfigKind::Acl } else { ConfigKind::Server })
    }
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
