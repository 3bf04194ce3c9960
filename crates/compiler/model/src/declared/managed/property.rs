//! The properties that a deployment gives its managed cache.

use cachewright_diagnostic::Span;
use cachewright_servers::names::MAXMEMORY;

use crate::spec::Survives;
use crate::{Deployment, Property, PropertyEntry, PropertyValue};

/// Whether a setting becomes [`Property::Persistence`] or [`Property::Size`], on a service that has those.
pub(crate) fn is_database_property(name: &str) -> bool {
    [Property::Persistence, Property::Size].iter().any(|property| property.settings().contains(&name))
}

impl Deployment {
    /// The value of a property. `None` if the service chooses it or does not have it, and for users, which are compared
    /// like those of any server.
    pub(crate) fn property(&self, property: Property) -> Option<PropertyEntry> {
        if !self.platform.has(property) || property == Property::Users {
            return None;
        }
        if self.managed.as_ref()?.unknown.contains(&property) {
            return Some(PropertyEntry { value: PropertyValue::Unknown, span: None });
        }
        known_value(self, property).map(|(value, span)| PropertyEntry { value, span })
    }
}

/// The value of a property, and the span of the key that sets it.
fn known_value(deployment: &Deployment, property: Property) -> Option<(PropertyValue, Option<Span>)> {
    use PropertyValue::{Bytes, Cluster, Count, Days, Essentials, Id, Name, Port, Switch, Tenths, Version};

    let managed = deployment.managed.as_ref()?;
    let node = deployment.nodes.first()?;
    let spec = &deployment.spec;
    let table = spec.managed.as_ref();
    let survives_span = spec.survives.map(|survives| survives.span);
    Some(match property {
        Property::Version => {
            (Version(managed.version.engine, managed.version.version), Some(deployment.version_span))
        }
        Property::Topology => (Cluster(deployment.in_cluster()), spec.topology.map(|topology| topology.span)),
        Property::Replicas => {
            let uneven =
                managed.fewest_replicas.map(|fewest| PropertyValue::Uneven(fewest, managed.replicas));
            (uneven.unwrap_or(Count(managed.replicas)), spec.replicas.as_ref().map(|replicas| replicas.span))
        }
        Property::Shards => (Count(managed.shards), spec.shards.map(|shards| shards.span)),
        Property::Tls => (Switch(deployment.tls.is_some()), table.and_then(|table| Some(table.tls?.span))),
        // The name of the key if there is one, and otherwise just on or off.
        Property::EncryptionAtRest => (
            deployment
                .kms_key()
                .map_or(Switch(deployment.is_encrypted_at_rest()), |key| Name(key.to_owned())),
            table.and_then(|table| Some(table.encryption_at_rest?.span)),
        ),
        Property::Plan => {
            (Essentials(deployment.is_essentials()), table.and_then(|table| Some(table.essentials?.span)))
        }
        Property::Subscription => table?.subscription.map(|id| (Id(id.value), Some(id.span)))?,
        Property::Database => table?.database.map(|id| (Id(id.value), Some(id.span)))?,
        Property::Password => {
            (Switch(deployment.users.is_empty() && deployment.passwords().next().is_some()), None)
        }
        // If the spec has no port, the service assigns one, and there is nothing to compare.
        Property::Port if deployment.platform.capabilities().assigns_port => {
            spec.port.map(|port| (Port(port.value.0), Some(port.span)))?
        }
        Property::Port => (Port(node.port), spec.port.map(|port| port.span)),
        Property::NodeType => {
            deployment.node_type().map(|name| (Name(name.value.clone()), Some(name.span)))?
        }
        Property::Failover => (Switch(managed.has_failover), survives_span),
        Property::MultiAz => {
            (Switch(spec.survives.is_some_and(|survives| survives.value == Survives::Zone)), survives_span)
        }
        Property::Snapshots => (Days(managed.snapshot_days), spec.snapshot_days().map(|days| days.span)),
        Property::Persistence => (PropertyValue::Persistence(managed.persistence?), None),
        Property::Size => {
            let maxmemory = node.config.bytes(MAXMEMORY).filter(|bytes| *bytes > 0);
            let span = deployment.shared_settings.get(MAXMEMORY).and_then(|setting| setting.value_span);
            (deployment.dataset_tenths().map(Tenths).or(maxmemory.map(Bytes))?, span)
        }
        Property::Users => return None,
    })
}
