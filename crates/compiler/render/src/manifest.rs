//! manifest.json: every file with its checksum, and how it is to be installed.

use std::collections::BTreeMap;

use cachewright_model::Model;
use rayon::prelude::*;
use serde::Serialize;

use super::MANIFEST;
use super::artifact::{Artifact, InstallPolicy, SecretSlot, WORLD_READABLE_MODE};
use super::bytes::sha256_hex;

/// The version of the manifest's own format. Adding fields does not change it.
pub(super) const FORMAT_VERSION: u32 = 1;

/// Engine and version of each deployment and sentinel set, by the directory of its files.
pub(super) type Versions = BTreeMap<String, String>;

pub(super) fn versions(model: &Model) -> Versions {
    let mut versions = Versions::new();
    for deployment in &model.deployments {
        let target = &deployment.target;
        versions.insert(deployment.dir_name(), format!("{} {}", target.engine, target.versions));
    }
    versions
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
pub fn render_manifest(model: &Model, files: &[Artifact]) -> Artifact {
    // One line for each file, so that a diff has a line for each changed file.
    let lines: Vec<String> = files.par_iter().map(entry_json).collect();
    let json = format!(
        "{{\n  \"format\": {FORMAT_VERSION},\n  \"spec\": {},\n  \"versions\": {},\n  \"files\": [\n    {}\n  ]\n}}\n",
        to_json(&model.name),
        to_json(&versions(model)),
        lines.join(",\n    ")
    );
    Artifact {
        path: MANIFEST.to_owned(),
        bytes: json.into(),
        install: InstallPolicy::Replace,
        mode: WORLD_READABLE_MODE,
        deployment: String::new(),
        node: None,
        secrets: Vec::new(),
    }
}

fn entry_json(file: &Artifact) -> String {
    to_json(&ManifestEntry {
        path: &file.path,
        sha256: sha256_hex(&file.bytes),
        mode: file.mode_text(),
        install: file.install,
        deployment: &file.deployment,
        node: file.node.as_ref().map(|node| node.0.as_str()),
        secrets: &file.secrets,
    })
}

fn to_json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("all keys are strings")
}
