//! The data that custom templates receive.
//!
//! Each record is declared once with [`record!`](crate::data::record), which also generates its section of
//! docs/templates.md. Within a [`FORMAT_VERSION`], fields may be added, but are never removed or redefined.

mod build;
mod client;
mod declare;
mod records;

pub(super) use self::build::{FleetData, GroupData, artifact_engine};
pub(super) use self::client::PerUser;
pub(crate) use self::declare::FieldDoc;
pub use self::declare::RecordDoc;
pub(super) use self::declare::{DocumentedType, SharedValue, record};
pub(super) use self::records::{
    DeploymentData, HostData, NodeData, PerArchitecture, PerDeployment, PerNode, TlsData, WatchData,
};

/// The version of the template data.
pub(super) const FORMAT_VERSION: u32 = 1;

/// All records, in the order of the documentation.
pub const RECORDS: &[RecordDoc] = &[
    PerNode::RECORD,
    PerDeployment::RECORD,
    PerArchitecture::RECORD,
    NodeData::RECORD,
    DeploymentData::RECORD,
    HostData::RECORD,
    TlsData::RECORD,
    WatchData::RECORD,
    PerUser::RECORD,
    client::ConnectionData::RECORD,
    client::EndpointData::RECORD,
    client::AddressData::RECORD,
    client::KeyspaceData::RECORD,
    client::LocalCacheData::RECORD,
    client::TagData::RECORD,
    client::KeyPartData::RECORD,
];
