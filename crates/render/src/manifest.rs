//! manifest.json: every file with its checksum, and how it is to be installed.

use std::collections::BTreeMap;

use cachewright_model::{Deployment, Model};
use serde::Serialize;

use super::MANIFEST;
use super::artifact::{Artifact, InstallPolicy, SecretSlot, WORLD_READABLE_MODE};
use super::bytes::sha256_hex;

/// The version of the manifest's own format. Adding fields does not change it.
pub(super) const FORMAT_VERSION: u32 = 1;

/// Engine and version of each deployment and sentinel set, by the directory of its files.
pub(super) type Versions = BTreeMap<String, String>;

pub(super) fn versions(model: &Model) -> Versions {
    let version =
        |deployment: &Deployment| format!("{} {}", deployment.target.engine, deployment.target.versions);
    model.deployments.iter().map(|deployment| (deployment.dir_name(), version(deployment))).collect()
}

#[derive(Serialize)]
struct Manifest<'a> {
    format: u32,
    spec: &'a str,
    versions: Versions,
    files: Vec<ManifestEntry<'a>>,
}

#[derive(Serialize)]
struct ManifestEntry<'a> {
    path: &'a str,
    sha256: String,
    mode: String,
    install: InstallPolicy,
    deployment: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    node: Option<&'a str>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    secrets: &'a [SecretSlot],
}

/// The manifest that lists `files`.
#[expect(clippy::missing_panics_doc, reason = "only a map with other keys than strings fails to serialize")]
pub fn render_manifest(model: &Model, files: &[Artifact]) -> Artifact {
    // Every node has a copy of the same long start script.
    let mut checksums: BTreeMap<&[u8], String> = BTreeMap::new();
    let files = files.iter().map(|file| ManifestEntry {
        path: &file.path,
        sha256: checksums.entry(&file.bytes).or_insert_with(|| sha256_hex(&file.bytes)).clone(),
        mode: file.mode_text(),
        install: file.install,
        deployment: &file.deployment,
        node: file.node.as_ref().map(|node| node.0.as_str()),
        secrets: &file.secrets,
    });
    let manifest = Manifest {
        format: FORMAT_VERSION,
        spec: &model.name,
        versions: versions(model),
        files: files.collect(),
    };
    let json = serde_json::to_string_pretty(&manifest).expect("all keys are strings");
    Artifact {
        path: MANIFEST.to_owned(),
        bytes: (json + "\n").into(),
        install: InstallPolicy::Replace,
        mode: WORLD_READABLE_MODE,
        deployment: String::new(),
        node: None,
        secrets: Vec::new(),
    }
}
