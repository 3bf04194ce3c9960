//! Amazon ElastiCache, through Terraform. Its versions, node types and parameters are in `schemas/elasticache.toml`.

mod read;
mod render;
mod steps;

use std::collections::BTreeSet;

use cachewright_diagnostic::Diagnostic;
use cachewright_model::spec::Platform;
use cachewright_model::{AnyNode, Deployment, Model, Property};
use cachewright_render::{Artifact, Renderer, Template};
use cachewright_servers::catalog::Engine;
use cachewright_servers::catalog::managed::ManagedService;
use cachewright_servers::names::REQUIREPASS;

use crate::backend::{Backend, Cost, FamilyDefaults, FamilyError, ManualChange, row, table};
use crate::check::unsupported;
use crate::managed::{self, UserLimits};
use crate::reader::CacheFiles;

const USERS: UserLimits = UserLimits {
    max_passwords: 2,
    can_deny_blocked_commands: false,
    needs_password: |deployment, _| deployment.target.engine == Engine::Valkey,
};
/// The first major version that can turn on TLS for an existing cache.
const TLS_IN_PLACE_SINCE: u8 = 7;

const NAME: &str = "elasticache";

fn platform() -> Platform {
    row(NAME)
}

fn service() -> &'static ManagedService {
    table(NAME)
}

pub(crate) struct Elasticache;

impl Backend for Elasticache {
    fn platform(&self) -> Platform {
        platform()
    }

    fn templates(&self) -> &'static [Template] {
        &[("elasticache.tf.j2", include_str!("../../../../../templates/elasticache.tf.j2"))]
    }

    fn render(&self, renderer: &mut Renderer<'_>, deployments: &[&Deployment]) {
        render::emit(renderer, deployments);
    }

    fn check(&self, model: &Model, deployment: &Deployment) -> Vec<Diagnostic> {
        managed::check(model, deployment, &USERS, |_| Vec::from_iter(login_without_tls(deployment)))
    }

    fn commands(&self, model: &Model, _: &[AnyNode<'_>], _: &[Artifact]) -> Vec<String> {
        let deployments = model.servers().filter(|deployment| deployment.platform == platform());
        let passwords: BTreeSet<String> =
            deployments.flat_map(Deployment::passwords).map(render::terraform_variable).collect();
        let mut variables = vec!["subnet_group_name".to_owned(), "security_group_ids".to_owned()];
        variables.extend(passwords);
        vec![
            "# Use `out` as a module, so that the state stays outside of it. It needs these variables:"
                .to_owned(),
            format!("# {}", variables.join(", ")),
            "terraform init && terraform apply".to_owned(),
        ]
    }

    fn cost(&self, property: Property, old: &Deployment, new: &Deployment) -> Cost {
        // Start from the cost on any service. ElastiCache only adds exceptions to the changes that keep the cache.
        let Cost::InPlace { how, note } = managed::cost(property, old, new) else { return Cost::NewCache };
        match property {
            Property::Topology => Cost::NewCache,
            Property::NodeType if has_data_tiering(old) != has_data_tiering(new) => Cost::NewCache,
            Property::Tls if !can_change_tls(old) => Cost::NewCache,
            Property::Version | Property::NodeType => {
                Cost::InPlace { how: "in place, with a failover", note }
            }
            _ => Cost::InPlace { how, note },
        }
    }

    fn access_change(
        &self,
        old: &Deployment,
        new: &Deployment,
        has_new_password: bool,
    ) -> Option<ManualChange> {
        steps::access_change(old, new, has_new_password)
    }

    fn files(&self) -> Option<&'static dyn CacheFiles> {
        Some(&read::Resources)
    }

    fn parameter_defaults(
        &self,
        text: &str,
        family: Option<&str>,
    ) -> Option<Result<FamilyDefaults, FamilyError>> {
        read::engine_defaults(text, family)
    }
}

fn can_change_tls(deployment: &Deployment) -> bool {
    deployment.target.versions.first.major >= TLS_IN_PLACE_SINCE
}

/// Whether its node type keeps a part of the data on disk.
fn has_data_tiering(deployment: &Deployment) -> bool {
    deployment.node_type().is_some_and(|name| name.starts_with("cache.r6gd."))
}

fn login_without_tls(deployment: &Deployment) -> Option<Diagnostic> {
    let tls = deployment.spec.managed.as_ref()?.tls.filter(|tls| !tls.value)?;
    if deployment.users.is_empty() && deployment.shared_settings.get(REQUIREPASS).is_none() {
        return None;
    }
    Some(unsupported(
        tls.span,
        "ElastiCache only supports users and passwords if TLS is on",
        "turn on encryption in transit",
    ))
}
