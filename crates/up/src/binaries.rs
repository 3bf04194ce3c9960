//! Finds the servers that are installed on this machine.

use std::path::PathBuf;
use std::process::Command;

use cachewright_apply::node::parse_version;
use cachewright_model::{AnyNode, Model};
use cachewright_servers::catalog::{Engine, Release};

/// Directories to search before `PATH`. Each may also hold installations, as `DIR/NAME/bin`.
const SERVERS_VARIABLE: &str = "CACHEWRIGHT_SERVERS";

/// The release and the path of each server.
pub struct Binaries(pub Vec<(Release, PathBuf)>);

/// A group whose declared version is not installed.
#[derive(Debug, Clone)]
pub struct VersionNote {
    pub group: String,
    pub wanted: Release,
    /// `None` if no version is.
    pub found: Option<Release>,
}

impl Binaries {
    pub fn find() -> Self {
        let dirs = |variable| {
            std::env::split_paths(&std::env::var_os(variable).unwrap_or_default())
                .filter_map(|dir| dir.canonicalize().ok())
                .collect::<Vec<_>>()
        };
        let with_installations = |dir: PathBuf| {
            let mut all: Vec<PathBuf> = dir
                .read_dir()
                .into_iter()
                .flatten()
                .flatten()
                .map(|entry| entry.path().join("bin"))
                .collect();
            all.sort();
            [dir.join("bin"), dir].into_iter().chain(all)
        };
        let dirs = dirs(SERVERS_VARIABLE).into_iter().flat_map(with_installations).chain(dirs("PATH"));
        let paths =
            dirs.flat_map(|dir| ["redis-server", "valkey-server", "memcached"].map(|name| dir.join(name)));
        let identify = |path: PathBuf| {
            let output = Command::new(&path).arg("--version").output().ok()?;
            Some((parse_version(str::from_utf8(&output.stdout).ok()?)?, path))
        };
        Binaries(paths.filter(|path| path.is_file()).filter_map(identify).collect())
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

    pub fn differences(&self, model: &Model) -> Vec<VersionNote> {
        let mut nodes: Vec<AnyNode<'_>> = AnyNode::all(model).collect();
        nodes.dedup_by_key(|node| node.group_dir());
        let note = |node: &AnyNode<'_>| {
            let wanted = node.target().release();
            VersionNote { group: node.group_dir(), wanted, found: self.best(wanted).map(|(found, _)| *found) }
        };
        let differs = |note: &VersionNote| {
            note.found.is_none_or(|found| !note.wanted.versions.contains(found.versions.first))
        };
        nodes.iter().map(note).filter(differs).collect()
    }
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
