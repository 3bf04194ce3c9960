//! The limits and the sandbox of a unit: systemd.exec(5) and systemd.resource-control(5).

use std::path::{Path, PathBuf};

use cachewright_diagnostic::{Span, Spanned};
use cachewright_model::runtime::{Mount, NetworkMode, Runtime, Storage, UnitType};

use super::unit::Unit;
use crate::process::is_unusual_binary;
use crate::readers::{other_keys, parse_binary_size};
use crate::server::server_binary;

/// Each key with the directory that its paths are relative to.
const WRITABLE_PATHS: [(&str, &str, Storage); 8] = [
    ("ReadWritePaths", "/", Storage::Persistent),
    ("ReadWriteDirectories", "/", Storage::Persistent),
    ("BindPaths", "/", Storage::Persistent),
    ("StateDirectory", "/var/lib", Storage::Persistent),
    ("CacheDirectory", "/var/cache", Storage::Persistent),
    ("LogsDirectory", "/var/log", Storage::Persistent),
    ("ConfigurationDirectory", "/etc", Storage::Persistent),
    ("RuntimeDirectory", "/run", Storage::Memory),
];

/// Besides those, the keys that become a part of the server or its runtime.
const INTERPRETED: [&str; 5] =
    ["LimitNOFILE", "MemoryLimit", "MemoryMax", "PrivateNetwork", "WorkingDirectory"];

impl Unit {
    pub(super) fn runtime(&self, exec_start: Span) -> Runtime {
        let number = |key: &str| {
            self.last(key).and_then(|limit| Some(Spanned::new(parse_limit(&limit.value)?, limit.span)))
        };
        let strict = self.last("ProtectSystem").filter(|mode| mode.value.as_str() == "strict");
        let mut runtime = Runtime {
            platform: cachewright_platforms::hosts::platform(),
            network: self
                .enabled("PrivateNetwork")
                .map(|flag| Spanned::new(NetworkMode::Disabled, flag.span)),
            memory_limit: number("MemoryMax").or_else(|| number("MemoryLimit")),
            open_files_limit: number("LimitNOFILE"),
            auto_restart: self.enabled("Restart").map(|policy| policy.span),
            unit_type: Some(self.unit_type().unwrap_or(Spanned::new(UnitType::Simple, exec_start))),
            ..Runtime::default()
        };
        for (key, assignment) in self.assignments() {
            let program = assignment.value.split(' ').next().unwrap_or_default();
            if key == "ExecStart" && (is_unusual_binary(program) || server_binary(program).is_none()) {
                runtime.other_keys.add_hidden(Runtime::PROGRAM, program, assignment.span);
            }
            // Other variables show as settings, if at all.
            if key == "Environment" && assignment.value.contains("LD_") {
                runtime.other_keys.add_hidden(Runtime::PROGRAM, assignment.value.as_str(), assignment.span);
            }
            let key = match key {
                "ExecStart" => Runtime::COMMAND,
                "Environment" | "EnvironmentFile" => Runtime::ENVIRONMENT,
                other => other,
            };
            if !INTERPRETED.contains(&key) && WRITABLE_PATHS.iter().all(|(writable, ..)| *writable != key) {
                other_keys::add_text(&mut runtime.other_keys, key, &assignment.value, assignment.span);
            }
        }
        // An unknown path may make anything writable.
        if WRITABLE_PATHS.iter().flat_map(|(key, ..)| self.words(key)).all(|path| path.known().is_some()) {
            runtime.read_only_root = strict.or_else(|| self.enabled("DynamicUser")).map(|flag| flag.span);
            runtime.mounts = self.mounts();
        }
        runtime
    }

    fn unit_type(&self) -> Option<Spanned<UnitType>> {
        let assignment = self.last("Type")?;
        let unit_type = match assignment.value.as_str() {
            "simple" | "exec" | "idle" => UnitType::Simple,
            "forking" => UnitType::Forking,
            "notify" | "notify-reload" => UnitType::Notify,
            _ => UnitType::Other,
        };
        Some(Spanned::new(unit_type, assignment.span))
    }

    /// Of two mounts with the same path, the later one applies.
    fn mounts(&self) -> Vec<Mount> {
        let mut mounts = Vec::new();
        let mut add = |path: PathBuf, storage, is_read_only, span| {
            // /var/run is a link to /run.
            let alias = path.strip_prefix("/run").map(|rest| Path::new("/var/run").join(rest));
            let alias =
                alias.or_else(|_| path.strip_prefix("/var/run").map(|rest| Path::new("/run").join(rest)));
            let mount = |path| Mount { is_read_only, ..Mount::new(path, storage, span) };
            mounts.extend(alias.into_iter().chain([path]).map(mount));
        };
        for key in ["ProtectSystem", "ProtectHome", "PrivateTmp", "DynamicUser"] {
            let Some(flag) = self.enabled(key) else { continue };
            let (paths, storage): (&[&str], _) = match (key, flag.value.as_str()) {
                ("ProtectSystem", "full") => (&["/usr", "/boot", "/etc"], Storage::Persistent),
                ("ProtectSystem", _) => (&["/usr", "/boot"], Storage::Persistent),
                ("ProtectHome", _) => (&["/home", "/root"], Storage::Persistent),
                _ => (&["/tmp", "/var/tmp"], Storage::Ephemeral),
            };
            for path in paths {
                add(path.into(), storage, storage == Storage::Persistent, flag.span);
            }
        }
        for path in ["ReadOnlyPaths", "ReadOnlyDirectories"].iter().flat_map(|key| self.words(key)) {
            add(path.trim_start_matches(['-', '+']).into(), Storage::Persistent, true, path.span());
        }
        for (key, parent, storage) in WRITABLE_PATHS {
            for word in self.words(key) {
                for path in word.trim_start_matches(['-', '+']).split(':').take(2) {
                    add(Path::new(parent).join(path), storage, false, word.span());
                }
            }
        }
        mounts
    }
}

/// `512M`, or the hard limit of `SOFT:HARD`. `None` for `infinity` and percentages.
fn parse_limit(text: &str) -> Option<u64> {
    // systemd ignores a line with `512m` or `512MB`.
    let is_valid = text.ends_with(|c: char| c.is_ascii_digit() || "KMGT".contains(c));
    if !is_valid {
        return None;
    }
    parse_binary_size(text.rsplit(':').next()?)
}
