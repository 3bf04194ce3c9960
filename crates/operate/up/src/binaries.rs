//! Finds the servers that are installed on this machine.

use std::path::{Path, PathBuf};
use std::process::Command;

use cachewright_apply::node::parse_version;
use cachewright_model::{AnyNode, Model};
use cachewright_servers::catalog::{Engine, Release};
use which::which;

/// Directories to search before `PATH`. Each may also hold installations, as `DIR/NAME/bin`.
const SERVERS_VARIABLE: &str = "CACHEWRIGHT_SERVERS";

/// The release and the path of each server.
pub struct Binaries(pub Vec<(Release, PathBuf)>);

/// A deployment or sentinel set whose declared version is not installed.
#[derive(Debug, Clone)]
pub struct VersionNote {
    pub group: String,
    pub wanted: Release,
    /// The version that runs instead. `None` if no version of the engine is installed.
    pub found: Option<Release>,
}

impl Binaries {
    /// Searches the directories in `CACHEWRIGHT_SERVERS`, then those in `PATH`, and asks each binary for its version.
    pub fn find() -> Self {
        let mut binaries = Vec::new();
        for dir in search_path() {
            for name in ["redis-server", "valkey-server", "memcached"] {
                if let Ok(path) = which(dir.join(name))
                    && let Some(release) = query_release(&path)
                {
                    binaries.push((release, path));
                }
            }
        }
        Binaries(binaries)
    }

    /// The first binary of the wanted version. Otherwise the next newer one, or else the newest.
    pub(super) fn best(&self, wanted: Release) -> Option<&(Release, PathBuf)> {
        let of_engine = || self.0.iter().filter(|(found, _)| found.engine == wanted.engine);
        let version = |(found, _): &&(Release, PathBuf)| found.versions.first;
        of_engine()
            .find(|binary| wanted.versions.contains(version(binary)))
            .or_else(|| {
                of_engine().filter(|binary| version(binary) > wanted.versions.last).min_by_key(version)
            })
            .or_else(|| of_engine().max_by_key(version))
    }

    /// A note for each deployment and sentinel set whose declared version is not installed.
    pub fn differences(&self, model: &Model) -> Vec<VersionNote> {
        let mut first_nodes: Vec<AnyNode<'_>> = AnyNode::all(model).collect();
        first_nodes.dedup_by_key(|node| node.group_dir());

        let mut notes = Vec::new();
        for node in first_nodes {
            let wanted = node.target().release();
            let found = self.best(wanted).map(|(release, _)| *release);
            if found.is_none_or(|found| !wanted.versions.contains(found.versions.first)) {
                notes.push(VersionNote { group: node.group_dir(), wanted, found });
            }
        }
        notes
    }
}

fn search_path() -> Vec<PathBuf> {
    let mut dirs = Vec::new();
    for dir in dirs_in_variable(SERVERS_VARIABLE) {
        let installations = installation_bin_dirs(&dir);
        dirs.extend([dir.join("bin"), dir]);
        dirs.extend(installations);
    }
    dirs.extend(dirs_in_variable("PATH"));
    dirs
}

/// Finds a program that is no server. It may be in /usr/sbin, which only root has in `PATH`.
pub(super) fn find_program(name: &str) -> Option<PathBuf> {
    search_path().into_iter().chain(["/usr/sbin".into()]).find_map(|dir| which(dir.join(name)).ok())
}

/// The existing directories in an environment variable with the format of `PATH`.
fn dirs_in_variable(name: &str) -> Vec<PathBuf> {
    let list = std::env::var_os(name).unwrap_or_default();
    std::env::split_paths(&list).filter_map(|dir| dir.canonicalize().ok()).collect()
}

/// `DIR/NAME/bin` for each entry of `dir`, sorted by name.
fn installation_bin_dirs(dir: &Path) -> Vec<PathBuf> {
    let Ok(entries) = dir.read_dir() else { return Vec::new() };
    let mut dirs: Vec<PathBuf> = entries.flatten().map(|entry| entry.path().join("bin")).collect();
    dirs.sort();
    dirs
}

/// Runs a binary with `--version`. `None` if that fails, or does not print the version of a known server.
fn query_release(binary: &Path) -> Option<Release> {
    let output = Command::new(binary).arg("--version").output().ok()?;
    parse_version(str::from_utf8(&output.stdout).ok()?)
}

impl VersionNote {
    /// How to get the wanted version.
    pub fn advice(&self) -> String {
        let Release { engine, versions } = self.wanted;
        let package =
            if engine == Engine::Memcached { engine.to_string() } else { format!("{engine}-server") };
        let install =
            if self.found.is_none() { format!("install the package {package}, or ") } else { String::new() };
        format!(
            "{install}run `conda create -p DIR -c conda-forge {package}={versions}` and set {SERVERS_VARIABLE}=DIR"
        )
    }
}
