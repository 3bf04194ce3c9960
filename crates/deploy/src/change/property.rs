//! The properties of a managed cache, such as its size or its number of replicas, as values that can be compared.

use std::fmt;

use cachewright_diagnostic::Span;
use cachewright_model::spec::Survives;
use cachewright_model::{Deployment, Persistence, Property};
use cachewright_servers::catalog::{Engine, VersionRange};
use cachewright_servers::value::format_size_rounded;

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum PropertyValue<'d> {
    Version(Engine, VersionRange),
    Switch(bool),
    Count(usize),
    Id(i64),
    Port(u16),
    Days(i64),
    /// A node type or a key, as the service names it.
    Name(&'d str),
    Cluster(bool),
    Essentials(bool),
    Persistence(Persistence),
    /// The size that the user chooses, in steps of a tenth.
    Gigabytes(f64),
    /// The size that a plan has.
    Bytes(u64),
}

impl fmt::Display for PropertyValue<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Version(engine, version) => write!(f, "{engine} {version}"),
            Self::Switch(is_on) => f.write_str(if is_on { "on" } else { "off" }),
            Self::Count(count) => write!(f, "{count}"),
            Self::Id(id) => write!(f, "{id}"),
            Self::Port(port) => write!(f, "{port}"),
            Self::Days(1) => f.write_str("1 day"),
            Self::Days(days) => write!(f, "{days} days"),
            Self::Name(name) => f.write_str(name),
            Self::Cluster(is_cluster) => f.write_str(if is_cluster { "cluster" } else { "no cluster" }),
            Self::Essentials(is_essentials) => f.write_str(if is_essentials { "Essentials" } else { "Pro" }),
            Self::Persistence(persistence) => write!(f, "{persistence}"),
            Self::Gigabytes(gigabytes) => write!(f, "{gigabytes} GB"),
            Self::Bytes(bytes) => f.write_str(&format_size_rounded(bytes)),
        }
    }
}

/// The value, and where the spec sets it. `None` if the service chooses it, or does not have it.
pub(super) fn value(
    deployment: &Deployment,
    property: Property,
) -> Option<(PropertyValue<'_>, Option<Span>)> {
    use PropertyValue::{
        Bytes, Cluster, Count, Days, Essentials, Gigabytes, Id, Name, Port, Switch, Version,
    };

    let (managed, spec, platform) = (deployment.managed.as_ref()?, &deployment.spec, deployment.platform());
    if !platform.has(property) {
        return None;
    }
    let (table, node) = (spec.managed.as_ref(), deployment.nodes.first()?);
    let survives = spec.survives.map(|survives| survives.span);
    Some(match property {
        Property::Version => {
            (Version(managed.version.engine, managed.version.version), Some(deployment.version_span))
        }
        Property::Topology => (Cluster(deployment.in_cluster()), spec.topology.map(|topology| topology.span)),
        Property::Replicas => (Count(managed.replicas), spec.replicas.as_ref().map(|replicas| replicas.span)),
        Property::Shards => (Count(managed.shards), spec.shards.map(|shards| shards.span)),
        Property::Tls => (Switch(deployment.tls.is_some()), table.and_then(|table| Some(table.tls?.span))),
        Property::EncryptionAtRest => (
            deployment.kms_key().map_or(Switch(deployment.is_encrypted_at_rest()), Name),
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
        Property::Port if platform.capabilities().assigns_port => {
            spec.port.map(|port| (Port(port.value.0), Some(port.span)))?
        }
        Property::Port => (Port(node.port), spec.port.map(|port| port.span)),
        Property::NodeType => deployment.node_type().map(|name| (Name(&name.value), Some(name.span)))?,
        Property::Failover => (Switch(managed.has_failover), survives),
        Property::MultiAz => {
            (Switch(spec.survives.is_some_and(|survives| survives.value == Survives::Zone)), survives)
        }
        Property::Snapshots => {
            (Days(managed.snapshot_days), table.and_then(|table| Some(table.snapshot_days?.span)))
        }
        Property::Persistence => (PropertyValue::Persistence(managed.persistence?), None),
        Property::Size => {
            let of_plan = deployment.config_for(node).bytes("maxmemory").filter(|bytes| *bytes > 0);
            let span = deployment.shared_settings.get("maxmemory").and_then(|setting| setting.value_span);
            (deployment.dataset_gigabytes().map(Gigabytes).or(of_plan.map(Bytes))?, span)
        }
        // They are compared as part of the configuration.
        Property::Users => return None,
    })
}
