//! Which rules apply on which platform.

use cachewright_diagnostic::{Diagnostic, Needs, Owner};
use cachewright_model::spec::Platform;
use cachewright_model::{Deployment, Model};

/// A container must listen on all of its addresses. Its network decides who reaches it.
const NOT_IN_CONTAINERS: [&str; 2] = ["listens-everywhere", "memcached-everywhere"];
/// A managed service has its own certificates, replication and failover.
const NOT_MANAGED: [&str; 3] = ["incomplete-tls", "plain-text-in-public", "setting-without-effect"];
/// Of the rules about topologies, these concern what the user chooses on a managed service.
const MANAGED_TOPOLOGY: [&str; 3] =
    ["impossible-writes", "shard-without-replica", "writes-need-every-replica"];

pub(super) fn applies(model: &Model, diagnostic: &Diagnostic) -> bool {
    let rule = diagnostic.rule;
    match owner_platform(model, diagnostic) {
        Some(platform) if platform.has_containers() => !NOT_IN_CONTAINERS.contains(&rule.name),
        Some(platform) if platform.is_managed() => match rule.needs {
            Needs::Topology | Needs::Runtime => MANAGED_TOPOLOGY.contains(&rule.name),
            _ => !NOT_MANAGED.contains(&rule.name),
        },
        _ => true,
    }
}

fn owner_platform(model: &Model, diagnostic: &Diagnostic) -> Option<Platform> {
    let deployment = match diagnostic.owner.as_ref()? {
        Owner::Sentinels(name) => model.sentinel_set(name),
        Owner::Deployment(name) => model.deployment(name),
    };
    deployment.map(Deployment::platform)
}
