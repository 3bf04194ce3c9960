//! Detects the type of a configuration file from its path and content.

use std::ffi::OsStr;
use std::path::Path;

use crate::servers::text::conf::{ConfDoc, Directive};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// redis.conf or valkey.conf.
    Server,
    /// sentinel.conf.
    Sentinel,
    /// users.acl.
    Users,
    /// memcached.conf, a sysconfig file or a command line.
    Memcached,
}

impl Kind {
    /// Returns `None` for a spec.
    pub fn of(path: &Path, text: &str) -> Option<Kind> {
        let is_spec = |extension: &OsStr| extension == "toml" || extension == "json";
        if path.extension().is_some_and(is_spec) {
            return None;
        }
        let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
        let Some(first) = lines.next() else { return path.extension().map(|_| Kind::Server) };
        // A spec starts with a key or a table header. Sysconfig variables are upper case.
        let key = first.split_once('=').map(|(key, _)| key.trim_end());
        if first.starts_with(['[', '{']) {
            return None;
        }
        if let Some(key) = key.filter(|key| !key.contains([' ', '\t'])) {
            let is_variable = key.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_');
            if is_variable || key.starts_with('-') {
                return Some(Kind::Memcached);
            }
            path.extension().filter(|extension| *extension == "conf")?;
        }
        if first.starts_with('-')
            || text.lines().any(|line| line.starts_with("-m ") || line.starts_with("-p "))
        {
            return Some(Kind::Memcached);
        }
        let doc = ConfDoc::parse(text);
        let mut directives = doc.directives().map(|(_, line)| line).peekable();
        let is_monitor = |line: &Directive| {
            line.is("sentinel") && line.args.first().is_some_and(|arg| arg.lossy() == "monitor")
        };
        let has_sentinel_path =
            path.iter().rev().take(2).any(|part| part.to_string_lossy().contains("sentinel"));
        if has_sentinel_path || doc.directives().any(|(_, line)| is_monitor(line)) {
            return Some(Kind::Sentinel);
        }
        let only_users = directives.peek().is_some() && directives.all(|line| line.is("user"));
        Some(if only_users { Kind::Users } else { Kind::Server })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_recognized_by_their_text() {
        let detect = |path: &str, text: &str| Kind::of(Path::new(path), text);
        for (path, text, kind) in [
            ("redis.conf", "# Redis\n\nport 6379\n", Some(Kind::Server)),
            ("-", "maxmemory 1gb", Some(Kind::Server)),
            ("empty.conf", "", Some(Kind::Server)),
            ("-", "port 26379\nsentinel monitor m 10.0.0.1 6379 2\n", Some(Kind::Sentinel)),
            ("-", "user default off\nuser a on >b ~* +@all\n", Some(Kind::Users)),
            (
                "memcached.conf",
                "# run it\n-d\nlogfile /var/log/memcached.log\n-m 64\n",
                Some(Kind::Memcached),
            ),
            ("memcached", "PORT=\"11211\"\nCACHESIZE=\"64\"\n", Some(Kind::Memcached)),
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
