//! What managed services share. Their versions and parameters are tables in `schemas/`, which lowering applies.

mod limits;

use cachewright_model::{Deployment, Managed, Persistence, Property, User};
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
    let note = match property {
        Property::Version if is_downgrade => return Cost::NewCache,
        Property::Port | Property::EncryptionAtRest | Property::Plan => return Cost::NewCache,
        Property::Version => Some("an upgrade cannot be undone"),
        Property::NodeType | Property::Size | Property::Shards if total_memory(new) < total_memory(old) => {
            Some("it has less memory then: keys are evicted, or the change fails if they do not fit")
        }
        Property::Tls => Some("all clients must change at the same time"),
        Property::Topology | Property::Password => Some("clients must change too"),
        Property::Persistence if to.persistence == Some(Persistence::None) => Some("it saves nothing then"),
        Property::Snapshots if to.snapshot_days < from.snapshot_days => Some("older snapshots are deleted"),
        Property::Replicas if to.replicas == 0 => Some("no other node has the data then"),
        _ => None,
    };
    Cost::InPlace { how: "in place", note }
}

/// `maxmemory` of all shards, in bytes.
pub(crate) fn total_memory(deployment: &Deployment) -> Option<u64> {
    let bytes = deployment.config_for(deployment.nodes.first()?).bytes("maxmemory")?;
    Some(bytes.saturating_mul(deployment.managed.as_ref()?.shards as u64))
}
