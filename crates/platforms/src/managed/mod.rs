//! What managed services share. Their versions and parameters are tables in `schemas/`, which lowering applies.

mod limits;

use cachewright_model::{Deployment, Managed, Property, User};
use cachewright_render::RenderErrorKind;
use cachewright_servers::catalog::Engine;
use cachewright_servers::text::acl::{AclRule, write_rule};

pub(crate) use self::limits::{UserLimits, check};
use crate::Cost;

/// The deployments that the service runs.
pub(crate) fn caches<'m>(deployments: &[&'m Deployment]) -> Vec<(&'m Deployment, &'m Managed)> {
    deployments.iter().filter_map(|&deployment| Some((deployment, deployment.managed.as_ref()?))).collect()
}

/// The selected rules of a user, separated by spaces.
pub(crate) fn rules_text(user: &User, keep: fn(&AclRule) -> bool) -> Result<String, RenderErrorKind> {
    let rules = user.rules.iter().filter(|rule| keep(rule)).map(|rule| write_rule(rule));
    let rules = rules.collect::<Result<Vec<_>, _>>();
    let rules = rules
        .map_err(|cause| RenderErrorKind::unrepresentable(format!("user {}", user.name.value), cause))?;
    Ok(String::from_utf8_lossy(&rules.join(&b' ')).into_owned())
}

/// What a change costs on any service. A service starts from this, and adds its own exceptions.
pub(crate) fn cost(property: Property, old: &Deployment, new: &Deployment) -> Cost {
    let (Some(from), Some(to)) = (&old.managed, &new.managed) else { return Cost::NewCache };
    let is_downgrade = to.version.version < from.version.version
        || (from.version.engine, to.version.engine) == (Engine::Valkey, Engine::Redis);
    match property {
        Property::Version if is_downgrade => Cost::NewCache,
        Property::Port | Property::EncryptionAtRest | Property::Plan => Cost::NewCache,
        _ => Cost::InPlace { how: "in place", note: None },
    }
}
