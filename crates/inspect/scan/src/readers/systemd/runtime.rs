//! The limits and the sandbox of a unit: systemd.exec(5) and systemd.resource-control(5).

use std::path::{Path, PathBuf};

use cachewright_diagnostic::{Span, Spanned};
use cachewright_model::Fingerprints;
use cachewright_model::runtime::{Limits, Mount, NetworkMode, Networking, Runtime, Start, Storage, UnitType};

use super::unit::Unit;
use crate::process::is_unusual_binary;
use crate::readers::quantity::parse_binary_size;
use crate::server::server_binary;

/// The keys that make paths writable, each with the directory that its paths are relative to and the storage there.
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

/// The keys besides [`WRITABLE_PATHS`] whose edits show as changes of the server or its runtime, and so need no fingerprint.
const INTERPRETED: [&str; 5] =
    ["LimitNOFILE", "MemoryLimit", "MemoryMax", "PrivateNetwork", "WorkingDirectory"];

impl Unit {
    pub(super) fn runtime(&self, exec_start: Span) -> Runtime {
        let mut runtime = Runtime {
            platform: cachewright_platforms::hosts::platform(),
            network: Networking {
                mode: self
                    .enabled("PrivateNetwork")
                    .map(|flag| Spanned::new(NetworkMode::Disabled, flag.span)),
                ..Networking::default()
            },
            limits: Limits {
                memory: self.limit("MemoryMax").or_else(|| self.limit("MemoryLimit")),
                open_files: self.limit("LimitNOFILE"),
                ..Limits::default()
            },
            start: Start {
                auto_restart: self.enabled("Restart").map(|policy| policy.span),
                unit_type: Some(self.unit_type().unwrap_or(Spanned::new(UnitType::Simple, exec_start))),
                ..Start::default()
            },
            ..Runtime::default()
        };
        self.add_other_keys(&mut runtime.other_keys);
        // A path with a placeholder may make anything writable. In that case, nothing is recorded as read-only.
        if WRITABLE_PATHS.iter().flat_map(|(key, ..)| self.words(key)).all(|path| path.known().is_some()) {
            let strict = self.last("ProtectSystem").filter(|mode| mode.value.as_str() == "strict");
            runtime.files.read_only_root =
                strict.or_else(|| self.enabled("DynamicUser")).map(|flag| flag.span);
            runtime.files.mounts = self.mounts();
        }
        runtime
    }

    fn limit(&self, key: &str) -> Option<Spanned<u64>> {
        let assignment = self.last(key)?;
        Some(Spanned::new(parse_limit(&assignment.value)?, assignment.span))
    }

    /// Fingerprints the assignments that are not interpreted, so that `diff` still sees an edit of them.
    fn add_other_keys(&self, keys: &mut Fingerprints) {
        for (key, assignment) in self.assignments() {
            let program = assignment.value.split(' ').next().unwrap_or_default();
            // A wrapper or an unusual binary decides which code runs, so it gets a fingerprint of its own.
            if key == "ExecStart" && (is_unusual_binary(program) || server_binary(program).is_none()) {
                keys.add(Runtime::PROGRAM, program, assignment.span);
            }
            // A variable such as `LD_PRELOAD` changes the code that runs. Other variables show as settings, if at all.
            if key == "Environment" && assignment.value.contains("LD_") {
                keys.add(Runtime::PROGRAM, assignment.value.as_str(), assignment.span);
            }
            let key = match key {
                "ExecStart" => Runtime::COMMAND,
                "Environment" | "EnvironmentFile" => Runtime::ENVIRONMENT,
                other => other,
            };
            if !INTERPRETED.contains(&key) && WRITABLE_PATHS.iter().all(|(writable, ..)| *writable != key) {
                keys.add(key, assignment.value.as_str(), assignment.span);
            }
        }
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

    /// The paths that the sandbox makes read-only or writable. Of two mounts with the same path, the later one applies.
    fn mounts(&self) -> Vec<Mount> {
        let mut mounts = Vec::new();

        for key in ["ProtectSystem", "ProtectHome", "PrivateTmp", "DynamicUser"] {
            let Some(flag) = self.enabled(key) else { continue };
            let (paths, storage): (&[&str], _) = match (key, flag.value.as_str()) {
                ("ProtectSystem", "full") => (&["/usr", "/boot", "/etc"], Storage::Persistent),
                ("ProtectSystem", _) => (&["/usr", "/boot"], Storage::Persistent),
                ("ProtectHome", _) => (&["/home", "/root"], Storage::Persistent),
                _ => (&["/tmp", "/var/tmp"], Storage::Ephemeral),
            };
            for path in paths {
                // The host's own directories become read-only. The private ones for temporary files are writable.
                let is_read_only = storage == Storage::Persistent;
                add_mount(
                    &mut mounts,
                    Mount { is_read_only, ..Mount::new(PathBuf::from(path), storage, flag.span) },
                );
            }
        }
        for path in ["ReadOnlyPaths", "ReadOnlyDirectories"].iter().flat_map(|key| self.words(key)) {
            let mount = Mount::new(
                PathBuf::from(path.trim_start_matches(['-', '+'])),
                Storage::Persistent,
                path.span(),
            );
            add_mount(&mut mounts, Mount { is_read_only: true, ..mount });
        }
        for (key, parent, storage) in WRITABLE_PATHS {
            for word in self.words(key) {
                // `-` and `+` are flags. An entry may be `SOURCE:DESTINATION:OPTIONS`, whose first two parts are paths.
                for path in word.trim_start_matches(['-', '+']).split(':').take(2) {
                    let mount = Mount::new(Path::new(parent).join(path), storage, word.span());
                    add_mount(&mut mounts, Mount { is_read_only: false, ..mount });
                }
            }
        }
        mounts
    }
}

/// Adds a mount. /var/run is a link to /run, so a mount below either one is added under both paths.
fn add_mount(mounts: &mut Vec<Mount>, mount: Mount) {
    for (dir, alias) in [("/run", "/var/run"), ("/var/run", "/run")] {
        if let Ok(rest) = mount.path.strip_prefix(dir) {
            mounts.push(Mount { path: Path::new(alias).join(rest), ..mount.clone() });
        }
    }
    mounts.push(mount);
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
