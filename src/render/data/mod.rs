//! The data that custom templates receive.
//!
//! Each record is declared once with [`record!`](crate::render::data::record), which also generates its section of
//! docs/templates.md. Within a [`FORMAT`], fields may be added, but are never removed or redefined.

mod build;
mod client;
mod kind;
mod records;

pub(super) use build::{Architecture, GroupData, engine_of};
pub(super) use client::PerUser;
pub(super) use kind::{DocumentedType, SharedValue, record};
pub use kind::{FieldDoc, RecordDoc};
pub(super) use records::{Deployment, Host, Node, PerArchitecture, PerDeployment, PerNode, Tls, Watch};

/// The version of the template data.
pub(super) const FORMAT: u32 = 1;

/// All records, in the order of the documentation.
pub const RECORDS: &[RecordDoc] = &[
    PerNode::RECORD,
    PerDeployment::RECORD,
    PerArchitecture::RECORD,
    Node::RECORD,
    Deployment::RECORD,
    Host::RECORD,
    Tls::RECORD,
    Watch::RECORD,
    PerUser::RECORD,
    client::Connection::RECORD,
    client::Endpoint::RECORD,
    client::Address::RECORD,
    client::Keyspace::RECORD,
    client::Tag::RECORD,
    client::Part::RECORD,
];
