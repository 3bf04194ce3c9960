//! Reads the manifests of earlier runs: that of the last complete run, and the pending ones of interrupted runs.
//!
//! A run saves its manifest as *pending* in the work directory, `.cachewright`, before it moves any file. So even
//! after a crash, some manifest lists every file that `render` wrote.

use std::collections::BTreeMap;
use std::path::Path;

use serde::Deserialize;

use super::dir::OutputDir;
use super::{FileOrigin, OutputError, WORK_DIR};
use crate::manifest::{FORMAT_VERSION, Versions};
use crate::{Layout, MANIFEST, sha256_hex};

#[derive(Deserialize)]
struct StoredManifest {
    format: u32,
    spec: Option<String>,
    #[serde(default)]
    versions: Versions,
    files: Vec<StoredEntry>,
}

#[derive(Deserialize)]
struct StoredEntry {
    path: String,
    sha256: String,
    deployment: Option<String>,
    node: Option<String>,
    #[serde(default)]
    secrets: Vec<StoredSlot>,
}

#[derive(Deserialize)]
struct StoredSlot {
    filled: bool,
}

/// What earlier runs wrote, or were about to write.
#[derive(Default)]
pub(super) struct PreviousRuns {
    /// By path, with one entry for each manifest that lists the file.
    files: BTreeMap<String, Vec<StoredEntry>>,
    pub(super) versions: Versions,
}

impl PreviousRuns {
    /// Fails if an earlier run rendered a different spec, because all of its files would be removed as obsolete.
    pub(super) fn read(dir: &OutputDir, spec: &str) -> Result<Self, OutputError> {
        let mut runs = PreviousRuns::default();
        for path in [MANIFEST.to_owned()].into_iter().chain(pending_manifests(dir)?) {
            let Some((bytes, _)) = dir.read(&path)? else { continue };
            let path = dir.path.join(path);
            let manifest = parse(&bytes)
                .map_err(|detail| OutputError::InvalidManifest { path: path.clone(), detail })?;
            if let Some(other) = manifest.spec.filter(|other| other != spec) {
                return Err(OutputError::OtherSpec { manifest: path, other, spec: spec.to_owned() });
            }
            runs.versions.extend(manifest.versions);
            for entry in manifest.files {
                runs.files.entry(entry.path.clone()).or_default().push(entry);
            }
        }
        Ok(runs)
    }

    pub(super) fn paths(&self) -> impl Iterator<Item = &str> {
        self.files.keys().map(String::as_str)
    }

    pub(super) fn origin(&self, path: &str, content: &[u8]) -> FileOrigin {
        let Some(entries) = self.files.get(path) else { return FileOrigin::Unmanaged };
        let sha256 = sha256_hex(content);
        if entries.iter().any(|entry| entry.sha256 == sha256) {
            FileOrigin::Rendered
        } else {
            FileOrigin::Edited
        }
    }

    pub(super) fn has_secrets(&self, path: &str) -> bool {
        self.files.get(path).into_iter().flatten().flat_map(|entry| &entry.secrets).any(|slot| slot.filled)
    }
}

/// The `name` of the spec that was rendered into a directory, and its layout. `None` if it has no valid manifest.
pub fn spec_and_layout(root: &Path) -> Option<(String, Layout)> {
    let (bytes, _) = OutputDir::open(root).ok()??.read(MANIFEST).ok()??;
    let manifest = parse(&bytes).ok()?;
    // In the host layout, the files of a node are at `HOST/DEPLOYMENT/NODE/FILE`.
    let starts_with_host = |entry: &StoredEntry| {
        let mut parts = entry.path.split('/').skip(1);
        entry.node.is_some()
            && parts.next() == entry.deployment.as_deref()
            && parts.next() == entry.node.as_deref()
    };
    let layout = if manifest.files.iter().any(starts_with_host) { Layout::Host } else { Layout::Deployment };
    Some((manifest.spec?, layout))
}

/// The paths of the manifests that interrupted runs have left in the work directory.
pub(super) fn pending_manifests(dir: &OutputDir) -> Result<Vec<String>, OutputError> {
    let mut paths = dir.list(WORK_DIR)?;
    paths.retain(|path| path.rsplit('.').next() == Some("json"));
    Ok(paths)
}

fn parse(bytes: &[u8]) -> Result<StoredManifest, String> {
    // serde_json's own message is not used, because it may quote the file.
    let manifest: StoredManifest = serde_json::from_slice(bytes)
        .map_err(|error| format!("unexpected content at line {}, column {}", error.line(), error.column()))?;
    if manifest.format != FORMAT_VERSION {
        return Err(format!(
            "its format is {}, but this cachewright only knows {FORMAT_VERSION}",
            manifest.format
        ));
    }
    // A manifest can come from a pull request, and the files that it lists may be deleted.
    match manifest.files.iter().find(|entry| !is_output_path(&entry.path)) {
        Some(entry) => Err(format!("`{}` is outside the output directory", entry.path.escape_debug())),
        None => Ok(manifest),
    }
}

/// Whether a path is normalized, relative, and outside the work directory and `.git`.
fn is_output_path(path: &str) -> bool {
    !path.contains(['\0', '\\'])
        && path
            .to_ascii_lowercase()
            .split('/')
            .all(|part| !matches!(part, "" | "." | ".." | ".git" | WORK_DIR))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_cannot_leave_the_output_directory() {
        for path in ["a", "a/b", "a/b/c.conf", "...", ".mcp.json", "a b/ü"] {
            assert!(is_output_path(path), "{path}");
        }
        for path in ["", "/", "/a", "a/", "a//b", "..", "a/..", "../a", "a/./b", "./a", "a\\b", "a\0"] {
            assert!(!is_output_path(path), "{path}");
        }
        for path in [".cachewright/staged", ".git/HEAD", "a/.GIT/HEAD", "a/.git"] {
            assert!(!is_output_path(path), "{path}");
        }
    }
}
