//! What a spec declares, once it is lowered: the [`Model`] and its deployments. A deployment is a set of
//! servers, with what only a spec knows about it, such as its backups and keyspaces.

mod any_node;
mod artifacts;
mod backup;
mod checked;
mod deployment;
mod explain;
mod keyspace;
mod library;
pub(crate) mod managed;
mod model;
mod node_config;
mod proxy;
mod service;
pub use self::any_node::{AnyNode, NodeLookupError};
pub use self::artifacts::{CustomArtifact, CustomTemplates};
pub use self::backup::{AccessKey, BACKUP_USER, Backup, BackupPolicy, REPOSITORY_USER, StatusKey};
pub use self::checked::Checked;
pub use self::deployment::Deployment;
pub(crate) use self::deployment::ShardMember;
pub use self::explain::{ExplainedKey, Explainer, Explanation, NoSuchSetting, SettingSource};
pub use self::keyspace::{Application, Grant, Keyspace, Tag, identifier, url_variable};
pub use self::library::{ClientNeed, Library, LibraryData};
pub use self::managed::{
    CacheResource, ExistingCache, KeyEffect, Managed, NOT_REPORTED, OtherKey, ParameterFamily,
    StatedParameters, WrittenParameter,
};
pub use self::model::{Assumption, Model};
pub use self::proxy::{PROXY_USER, Proxy};
pub use self::service::Service;
