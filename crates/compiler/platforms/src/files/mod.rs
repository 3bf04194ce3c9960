//! Plain files: only what the servers themselves read, and the scripts that give them their roles. The user's own tools
//! install and start them. `cachewright-render` writes the configuration, with its users.

mod limits;
mod next_step;

use cachewright_diagnostic::Diagnostic;
use cachewright_model::spec::Platform;
use cachewright_model::{AnyNode, Deployment, Model};
use cachewright_render::{Artifact, FileLocation, Renderer, Template, scripts};

pub(crate) use self::limits::check_other_platform;
use crate::backend::{Backend, RenderedDir, row};
use crate::bootstrap_script;

pub(crate) struct PlainFiles;

/// Whether its servers save their roles in their configuration file, so that keep-roles.sh must install the next one.
fn saves_roles_in_file(deployment: &Deployment) -> bool {
    !deployment.in_cluster() && (deployment.has_peers() || deployment.replica_of.is_some())
}

impl Backend for PlainFiles {
    fn platform(&self) -> Platform {
        row("files")
    }

    fn templates(&self) -> &'static [Template] {
        &[bootstrap_script::TEMPLATE]
    }

    fn render(&self, renderer: &mut Renderer<'_>, deployments: &[&Deployment]) {
        for deployment in deployments {
            bootstrap_script::emit(renderer, deployment);
        }
        if deployments.iter().any(|deployment| saves_roles_in_file(deployment)) {
            let location = FileLocation { dir: scripts::DIR, node: None, file: "" };
            renderer.add_scripts(location, [scripts::KEEP_ROLES, scripts::SENTINEL_STATE]);
        }
    }

    fn check(&self, _model: &Model, deployment: &Deployment) -> Vec<Diagnostic> {
        limits::check(deployment)
    }

    fn commands(&self, _model: &Model, _selected: &[AnyNode<'_>], _files: &[Artifact]) -> Vec<String> {
        vec![
            "# Install the plain files with your own tool: see `cachewright explain files`.".to_owned(),
            "# For all that needs no restart, run this command again with `--no-ssh`.".to_owned(),
            "# To let `apply` install and restart the servers, set `platform = \"hosts\"`.".to_owned(),
        ]
    }

    fn next_step(&self, output: &RenderedDir<'_>, deployments: &[&Deployment]) -> String {
        next_step::text(output, deployments)
    }
}
