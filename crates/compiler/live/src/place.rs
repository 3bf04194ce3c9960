//! The machine and the zone that a server runs in.

use cachewright_model::spec::Survives;
use cachewright_model::{AnyNode, Model};

use crate::FleetAccess;

/// The machine and the zone of a server. Each is `None` if it is unknown.
#[derive(Debug, Clone, Default)]
pub struct Place {
    host: Option<String>,
    zone: Option<String>,
}

impl Place {
    /// Takes the place from `[hosts]`, or from `kubectl` for the pods of a Redis Cluster. Other pods have
    /// no place here.
    pub fn new(model: &Model, node: &AnyNode<'_>, access: &FleetAccess<'_>) -> Self {
        if node.platform().has_hosts() {
            let host = model.machine_address(node.host());
            // As for `check`, a host without a zone is a zone of its own.
            let zone = model.host(node.host()).zone().unwrap_or(host);
            return Place { host: Some(host.to_owned()), zone: Some(zone.to_owned()) };
        }
        if node.deployment.in_cluster()
            && let Some(kubectl) = access.kubectl_for(node)
            && let Some(pod) = kubectl.pod(&node.id().0)
        {
            return Place { host: pod.host.clone(), zone: kubectl.zone(pod).map(str::to_owned) };
        }
        Place::default()
    }

    /// The zone for [`Survives::Zone`], and otherwise the host.
    pub fn failure_domain(&self, kind: Survives) -> Option<&str> {
        match kind {
            Survives::Zone => self.zone.as_deref(),
            Survives::Host | Survives::Nothing => self.host.as_deref(),
        }
    }
}
