//! Renders the `[artifacts]` of a spec from custom templates: for each node, for each deployment, or once.
//!
//! An artifact's scope is its `per` key, where `architecture` means once for the whole spec; such an artifact is
//! *global*.

use cachewright_model::CustomArtifact;
use cachewright_model::spec::ArtifactScope;
use minijinja::Value;
use minijinja::value::Serde;

use super::artifact::InstallPolicy;
use super::data::{FORMAT_VERSION, FleetData, GroupData, HostData, PerArchitecture, PerDeployment, PerNode};
use super::renderer::{FileLocation, Renderer};

/// Adds the files of all artifacts. `is_selected` limits that to some top-level directories of the output: it gets
/// the directory of a deployment, or the first component of a global artifact's path.
pub(super) fn emit(renderer: &mut Renderer<'_>, is_selected: impl Fn(&str) -> bool) {
    let model = renderer.model;
    if model.templates.artifacts.is_empty() {
        return;
    }
    // A global artifact sees all deployments, even those that are not selected.
    let needs_all =
        model.templates.artifacts.iter().any(|artifact| is_selected_global(artifact, &is_selected));
    let fleet = FleetData::new(model, |dir| needs_all || is_selected(dir));
    for artifact in &model.templates.artifacts {
        match artifact.scope {
            ArtifactScope::Architecture if is_selected_global(artifact, &is_selected) => {
                emit_for_architecture(renderer, artifact, &fleet);
            }
            // `clients` renders the artifacts for users.
            ArtifactScope::Architecture | ArtifactScope::User => {}
            ArtifactScope::Node | ArtifactScope::Deployment => {
                let selected = fleet.groups().filter(|group| is_selected(&group.output_dir));
                for group in selected.filter(|group| artifact.applies_to(group.kind, &group.name)) {
                    if artifact.scope == ArtifactScope::Node {
                        emit_for_nodes(renderer, artifact, group);
                    } else {
                        emit_for_deployment(renderer, artifact, group);
                    }
                }
            }
        }
    }
}

fn is_selected_global(artifact: &CustomArtifact, is_selected: impl Fn(&str) -> bool) -> bool {
    artifact.scope == ArtifactScope::Architecture
        && is_selected(artifact.path.split('/').next().unwrap_or_default())
}

fn emit_for_architecture(renderer: &mut Renderer<'_>, artifact: &CustomArtifact, fleet: &FleetData) {
    let data = PerArchitecture {
        format: FORMAT_VERSION,
        spec: &renderer.model.name,
        hosts: renderer.model.hosts.iter().map(HostData::from).collect(),
        deployments: fleet.deployments.iter().map(|group| group.record.clone()).collect(),
        sentinels: fleet.sentinels.iter().map(|group| group.record.clone()).collect(),
    };
    renderer.record_custom_path(artifact.path.value.clone(), artifact.path.span);
    renderer.try_add_global(
        &artifact.path,
        artifact.mode,
        renderer.custom_templates.render(&artifact.template, &Value::from(Serde(data))),
    );
}

fn emit_for_deployment(renderer: &mut Renderer<'_>, artifact: &CustomArtifact, group: &GroupData) {
    let data = PerDeployment {
        format: FORMAT_VERSION,
        spec: &renderer.model.name,
        deployment: group.record.clone(),
    };
    let location = FileLocation { dir: &group.output_dir, node: None, file: &artifact.path };
    add(renderer, artifact, location, &Value::from(Serde(data)));
}

fn emit_for_nodes(renderer: &mut Renderer<'_>, artifact: &CustomArtifact, group: &GroupData) {
    for (id, node) in &group.nodes {
        let data = PerNode {
            format: FORMAT_VERSION,
            spec: &renderer.model.name,
            node: node.clone(),
            deployment: group.record.clone(),
        };
        let location = FileLocation { dir: &group.output_dir, node: Some(id), file: &artifact.path };
        add(renderer, artifact, location, &Value::from(Serde(data)));
    }
}

fn add(renderer: &mut Renderer<'_>, artifact: &CustomArtifact, location: FileLocation<'_>, data: &Value) {
    renderer.record_custom_path(renderer.path(location), artifact.path.span);
    match renderer.custom_templates.render(&artifact.template, data) {
        Ok(text) => {
            renderer.add(location, InstallPolicy::Replace, artifact.mode, text.into_bytes(), Vec::new());
        }
        Err(error) => renderer.add_error(location, error),
    }
}
