//! Renders the input of managed services: Terraform for ElastiCache, and request bodies for Redis Cloud.

mod elasticache;
mod redis_cloud;

use cachewright_model::spec::Platform;
use cachewright_model::{Deployment, Managed, Model, User};
use cachewright_servers::text::acl::{AclRule, write_rule};

pub(crate) use self::elasticache::terraform_variable;
pub(crate) use self::redis_cloud::CLOUD_DIR;
pub use self::redis_cloud::dataset_gigabytes;
use super::error::RenderErrorKind;
use super::renderer::Renderer;

pub(super) fn emit(renderer: &mut Renderer<'_>) {
    elasticache::emit(renderer);
    redis_cloud::emit(renderer);
}

fn deployments(model: &Model, platform: Platform) -> impl Iterator<Item = (&Deployment, &Managed)> {
    let on_platform = model.servers().filter(move |deployment| deployment.platform() == platform);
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
