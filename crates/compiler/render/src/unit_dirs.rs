//! Decides which directories a systemd unit creates for its server and lets it access.

use std::collections::BTreeSet;
use std::path::Path;

use cachewright_model::spec;
use cachewright_servers::text::Unrepresentable;
use cachewright_servers::text::systemd::write_path_list;
use serde::Serialize;

/// The directory settings of a unit, each as written after the `=`.
#[derive(Debug, Clone, Serialize)]
pub struct UnitDirs {
    /// The data directory, if it is directly in /var/lib (`StateDirectory=`).
    state: Option<String>,
    /// Directories for sockets and the like, directly in /run (`RuntimeDirectory=`).
    runtime: Option<String>,
    /// Those further below these two, with their modes. The unit creates them itself: systemd can follow a link that the
    /// owner of a parent has put there, and give its target to the server's user (seen with 252, for `a` in `a/b`).
    created: Vec<(String, &'static str)>,
    /// These and all others that it writes to (`ReadWritePaths=`).
    writable: Option<String>,
    /// The directories that must be created when the host is set up.
    #[serde(skip)]
    pub(super) required: Vec<String>,
    /// `ProtectHome=`.
    protect_home: &'static str,
    /// `PrivateTmp=`.
    private_tmp: &'static str,
}

/// A server's data directory.
#[derive(Debug, Clone, Copy)]
pub(super) enum DataDir<'a> {
    Own(&'a str),
    /// systemd must not manage it: `StateDirectory=` resets its mode and owner at each start.
    Shared(&'a str),
}

impl UnitDirs {
    /// `written` and `read` are the directories that the server writes to and reads. They may be relative to `data`.
    pub(super) fn new(
        data: Option<DataDir<'_>>,
        written: impl IntoIterator<Item = String>,
        read: impl IntoIterator<Item = String>,
    ) -> Result<Self, Unrepresentable> {
        let is_shared = matches!(data, Some(DataDir::Shared(_)));
        let data = data.map(|(DataDir::Own(path) | DataDir::Shared(path))| normalize("/", path));
        let base = data.as_deref().unwrap_or("/");
        let written: BTreeSet<String> = written.into_iter().map(|path| normalize(base, &path)).collect();
        let read: Vec<String> = read.into_iter().map(|path| normalize(base, &path)).collect();

        let mut state = None;
        let mut runtime = Vec::new();
        let mut created = Vec::new();
        let mut writable = Vec::new();
        // `StateDirectory=` only works below /var/lib, and `RuntimeDirectory=` only below /run.
        if let Some(data) = &data {
            match relative_to(data, "/var/lib").filter(|rest| needs_no_quoting(rest)) {
                Some(rest) if !is_shared && rest.contains('/') => created.push((data.clone(), "0700")),
                Some(rest) if !is_shared => state = Some(rest.to_owned()),
                _ => writable.push(data.as_str()),
            }
        }
        for dir in &written {
            // The data directory is already writable, and /dev needs no entry.
            if data.as_deref().is_some_and(|data| is_at_or_below(dir, data)) || is_at_or_below(dir, "/dev") {
                continue;
            }
            // /run/user holds the directories of login sessions, which the unit must not manage.
            match relative_to(dir, "/run").filter(|rest| needs_no_quoting(rest) && !rest.starts_with("user/"))
            {
                Some(rest) if rest.contains('/') => created.push((dir.clone(), "0755")),
                Some(rest) => runtime.push(rest),
                None => writable.push(dir.as_str()),
            }
        }

        // `ProtectHome=` and `PrivateTmp=` must not hide paths that the server needs.
        let protect_home = if data.iter().chain(&written).any(|path| is_in_home(path)) {
            "no"
        } else if read.iter().any(|path| is_in_home(path)) {
            "read-only"
        } else {
            "yes"
        };
        let uses_tmp = data.iter().chain(&written).chain(&read).any(|path| is_in_tmp(path));
        // With the dash, the unit's scripts get to say why a directory is missing.
        let mut paths: Vec<String> = created.iter().map(|(dir, _)| format!("-{dir}")).collect();
        if !writable.is_empty() {
            paths.push(write_path_list(&writable)?);
        }
        Ok(UnitDirs {
            state,
            runtime: (!runtime.is_empty()).then(|| runtime.join(" ")),
            created,
            writable: (!paths.is_empty()).then(|| paths.join(" ")),
            required: writable.iter().map(|dir| (*dir).to_owned()).collect(),
            protect_home,
            private_tmp: if uses_tmp { "no" } else { "yes" },
        })
    }
}

fn is_in_home(path: &str) -> bool {
    ["/home", "/root", "/run/user"].iter().any(|home| is_at_or_below(path, home))
}

fn is_in_tmp(path: &str) -> bool {
    ["/tmp", "/var/tmp"].iter().any(|tmp| is_at_or_below(path, tmp))
}

/// The directory of a file, like `dirname`.
pub(super) fn parent(file: &str) -> String {
    match file.rsplit_once('/') {
        Some(("", _)) => "/".to_owned(),
        Some((dir, _)) => dir.to_owned(),
        None => ".".to_owned(),
    }
}

/// Makes a path absolute, and resolves `.` and `..`. With systemd, /var/run is always a symlink to /run.
pub fn normalize(base: &str, path: &str) -> String {
    // This runs for each path of each node, and most are as they should be.
    let is_normal = |rest: &str| rest.split('/').all(|part| !["", ".", ".."].contains(&part));
    let path = if path.strip_prefix('/').is_some_and(is_normal) {
        path.to_owned()
    } else {
        spec::normalize(&Path::new("/").join(base).join(path)).to_string_lossy().into_owned()
    };
    if is_at_or_below(&path, "/var/run") { path.trim_prefix("/var").to_owned() } else { path }
}

/// `path` relative to `dir`, if it is strictly below it.
fn relative_to<'p>(path: &'p str, dir: &str) -> Option<&'p str> {
    path.strip_prefix(dir)?.strip_prefix('/').filter(|rest| !rest.is_empty())
}

fn is_at_or_below(path: &str, dir: &str) -> bool {
    path == dir || relative_to(path, dir).is_some()
}

/// Whether a path needs no quoting in `StateDirectory=` and `RuntimeDirectory=`, where `:` is special.
fn needs_no_quoting(path: &str) -> bool {
    path.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.+@/".contains(&byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unit_dirs(data: &str, written: &[&str], read: &[&str]) -> UnitDirs {
        let list = |paths: &[&str]| paths.iter().map(|path| (*path).to_owned()).collect::<Vec<_>>();
        UnitDirs::new(Some(DataDir::Own(data)), list(written), list(read)).unwrap()
    }

    #[test]
    fn systemd_only_creates_dirs_whose_parent_is_roots() {
        let dirs = unit_dirs(
            "/var/lib/redis/a",
            &[
                "/var/lib/redis/a/x",
                "/var/run/redis",
                "/run/b",
                "/run/c/d",
                "/var/log/redis",
                "/dev",
                "sub",
                "../b",
            ],
            &[],
        );
        // The server's user owns /var/lib/redis, and could put a link there.
        assert_eq!(dirs.state, None);
        assert_eq!(dirs.created, [("/var/lib/redis/a".to_owned(), "0700"), ("/run/c/d".to_owned(), "0755")]);
        assert_eq!(unit_dirs("/var/lib/a", &[], &[]).state.as_deref(), Some("a"));
        assert_eq!(dirs.runtime.as_deref(), Some("b redis"));
        assert_eq!(
            dirs.writable.as_deref(),
            Some("-/var/lib/redis/a -/run/c/d /var/lib/redis/b /var/log/redis")
        );
        assert_eq!((dirs.protect_home, dirs.private_tmp), ("yes", "yes"));
    }

    #[test]
    fn paths_that_systemd_cannot_create_stay_writable() {
        assert_eq!(unit_dirs("/var/lib", &[], &[]).writable.as_deref(), Some("/var/lib"));
        assert_eq!(unit_dirs("/var/lib/a:b", &[], &[]).writable.as_deref(), Some("/var/lib/a:b"));
        assert_eq!(
            unit_dirs("/var/lib/a b", &["/run"], &[]).writable.as_deref(),
            Some("\"/var/lib/a b\" /run")
        );
        assert!(UnitDirs::new(Some(DataDir::Own("/srv/\"a\"")), [], []).is_err());
    }

    #[test]
    fn required_paths_stay_accessible() {
        let dirs = unit_dirs("/home/me/data", &[], &[]);
        assert_eq!((dirs.protect_home, dirs.private_tmp), ("no", "yes"));
        let dirs = unit_dirs("/srv/a", &["/tmp"], &["/root/tls"]);
        assert_eq!((dirs.protect_home, dirs.private_tmp), ("read-only", "no"));
    }

    #[test]
    fn paths_are_normalized() {
        for (path, expected) in [
            ("/a/b.c", "/a/b.c"),
            ("/a..b/c", "/a..b/c"),
            ("/", "/"),
            ("a", "/base/a"),
            ("/a/", "/a"),
            ("//a", "/a"),
            ("/a/./b", "/a/b"),
            ("/a/../b", "/b"),
            ("/var/run/a", "/run/a"),
            ("/var/runner", "/var/runner"),
        ] {
            assert_eq!(normalize("/base", path), expected);
        }
    }

    #[test]
    fn parents() {
        assert_eq!(["/a/b", "/a", "a"].map(parent), ["/a", "/", "."]);
    }
}
