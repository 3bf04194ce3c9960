//! Renders the input of managed services: Terraform for ElastiCache, and request bodies for Redis Cloud.

mod elasticache;
mod redis_cloud;

pub(crate) use elasticache::terraform_variable;
pub(crate) use redis_cloud::{CLOUD_DIR, dataset_gigabytes};

use super::error::RenderErrorKind;
use super::renderer::Renderer;
use crate::model::{Deployment, Managed, Model, User};
use crate::servers::text::acl::{AclRule, write_rule};
use crate::spec::Platform;

pub(super) fn emit(renderer: &mut Renderer<'_>) {
    elasticache::emit(renderer);
    redis_cloud::emit(renderer);
}

fn deployments(model: &Model, platform: Platform) -> impl Iterator<Item = (&Deployment, &Managed)> {
    let on_platform = model.deployments.iter().filter(move |deployment| deployment.platform() == platform);
    on_platform.filter_map(|deployment| Some((deployment, deployment.managed.as_ref()?)))
}

/// The selected rules of a user, separated by spaces.
fn rules_text(user: &User, keep: fn(&AclRule) -> bool) -> Result<String, RenderErrorKind> {
    let rules = user.rules.iter().filter(|rule| keep(rule)).map(|rule| write_rule(rule));
    let rules = rules.collect::<Result<Vec<_>, _>>();
    let rules = rules
        .map_err(|cause| RenderErrorKind::unrepresentable(format!("user {}", user.name.value), cause))?;
    Ok(String::from_utf8_lossy(&rules.join(&b' ')).into_owned())
}
