//! Docker Compose: one compose.yaml, with a service for each node.

use std::collections::BTreeSet;

use cachewright_diagnostic::Diagnostic;
use cachewright_model::spec::{Platform, Survives};
use cachewright_model::{AnyNode, Deployment, Model};
use cachewright_render::{Artifact, Renderer, Template, WORLD_READABLE_MODE};

use crate::backend::{Backend, row};
use crate::check::unsupported;
use crate::containers::{self, project_name};

const FILE: &str = "compose.yaml";

/// This platform's entry in `schemas/platforms.toml`.
pub fn platform() -> Platform {
    row("compose")
}

pub(crate) struct Compose;

impl Backend for Compose {
    fn platform(&self) -> Platform {
        platform()
    }

    fn templates(&self) -> &'static [Template] {
        &[("compose.yaml.j2", include_str!("../../../../../templates/compose.yaml.j2"))]
    }

    fn render(&self, renderer: &mut Renderer<'_>, deployments: &[&Deployment]) {
        let workloads = containers::add_variables(renderer, deployments);
        let text = containers::render_manifest(renderer, platform(), "compose.yaml.j2", &workloads);
        renderer.try_add_global(FILE, WORLD_READABLE_MODE, text);
    }

    fn check(&self, model: &Model, deployment: &Deployment) -> Vec<Diagnostic> {
        let mut found = containers::check(deployment);
        found.extend(survives(deployment));
        found.extend(published_port(model, deployment));
        found
    }

    fn commands(&self, _: &Model, selected: &[AnyNode<'_>], _: &[Artifact]) -> Vec<String> {
        // Reverse the order of the spec: the initial primaries then come last, so that each needs only one switchover.
        let mut names: Vec<String> = selected.iter().rev().map(|node| node.id().to_string()).collect();
        let with_backups: BTreeSet<String> = selected
            .iter()
            .filter(|node| node.deployment.backup.is_some())
            .map(|node| node.group_dir())
            .collect();
        names.extend(with_backups.iter().map(|name| format!("{name}-backup")));
        let proxies: BTreeSet<String> =
            selected.iter().filter_map(|node| Some(node.deployment.proxy()?.name)).collect();
        // A proxy comes first, because it must know a new server before that can become the primary.
        names.splice(..0, proxies);
        let up = format!("docker compose -f out/{FILE} up --wait");
        vec![
            "# This starts what is missing. Passwords come from the environment, or from the file in COMPOSE_ENV_FILES."
                .to_owned(),
            format!("{up} --no-recreate"),
            "# This replaces changed containers one at a time, so that their replicas keep the data."
                .to_owned(),
            // The subshell keeps the exit code of a failure, and does not close the user's terminal.
            format!("(for name in {}; do", names.join(" ")),
            format!("    {up} --no-deps \"$name\" || exit"),
            "done)".to_owned(),
        ]
    }

    fn replacement_reason(&self, old: &Model, new: &Model) -> Option<&'static str> {
        (project_name(old) != project_name(new)).then_some("the Compose project gets another name")
    }
}

/// Reports a port that cannot be published on the machine, or that an earlier deployment already publishes.
fn published_port(model: &Model, deployment: &Deployment) -> Option<Diagnostic> {
    let port = deployment.published_port?;
    // Sentinels and cluster nodes would redirect clients to names that only containers can resolve.
    if deployment.is_sentinel() || deployment.nodes.len() > 1 || !deployment.is_standalone() {
        let help = "do not publish the port, and run the clients in the same Compose project";
        return Some(unsupported(port.span, "only a single standalone server can publish its port", help));
    }
    let mut others = model.deployments.iter().filter_map(|deployment| deployment.published_port);
    let earlier = others.find(|other| other.number == port.number && other.span < port.span)?;
    let title = format!("two deployments publish port {}", port.number);
    Some(
        unsupported(port.span, title, "give one of them another port").related(earlier.span, "the other one"),
    )
}

fn survives(deployment: &Deployment) -> Option<Diagnostic> {
    let survives = deployment.spec.survives.filter(|survives| survives.value != Survives::Nothing)?;
    Some(unsupported(
        survives.span,
        "Compose runs all containers on one machine, so the deployment cannot survive the loss of a host or a zone",
        "write `survives = \"nothing\"`",
    ))
}
