//! A deployment on a managed service: its properties, and the parameters that the service accepts. `existing` has a
//! cache that is read from the service or from its files.
//!
//! *Parameters* are the settings that the service lets users change, mostly redis.conf directives. *Properties* are its
//! other choices, such as the node type or the number of replicas. This file also has the accessors of [`Deployment`]
//! that code for managed services needs.

mod config;
mod existing;
mod parameter;
mod property;

use cachewright_diagnostic::Spanned;
use cachewright_servers::catalog::Directive;
use cachewright_servers::catalog::managed::{ManagedService, Parameter, ServiceVersion};
use cachewright_servers::names::{CLIENT_OUTPUT_BUFFER_LIMIT, MAXMEMORY, REQUIREPASS};

pub use self::config::NOT_REPORTED;
pub use self::existing::{CacheResource, ExistingCache, KeyEffect, OtherKey, StatedParameters};
pub use self::parameter::{ParameterFamily, WrittenParameter};
pub(crate) use self::parameter::{
    implied_value, output_limit, parameter_directive, parse_parameter, print_parameter, set_output_limit,
};
pub(crate) use self::property::is_database_property;
use crate::spec::SecretRef;
use crate::users::Password;
use crate::{Deployment, Persistence, Property, ServerConfig, Setting, SettingKey};

const MEGABYTE: u128 = 1 << 20;
const GIGABYTE: u128 = 1 << 30;

/// The parts of a deployment that only exist on a managed service.
#[derive(Debug, Clone)]
pub struct Managed {
    pub service: &'static ManagedService,
    /// The version as the service names it. The deployment's target is the one in our catalog.
    pub version: &'static ServiceVersion,
    /// The parameters that can be set, and that have a value.
    pub parameters: Vec<Parameter>,
    /// The values of `parameters`, under the names of the server's own settings. [`ServerConfig::from_managed`] adds
    /// properties and users.
    pub(crate) values: ServerConfig,
    /// The properties of an existing cache that could not be read. The other fields have a guess for them.
    pub(crate) unknown: Vec<Property>,
    pub shards: usize,
    /// The number of replicas of each shard.
    pub replicas: usize,
    /// See [`ExistingCache::fewest_replicas`].
    pub(crate) fewest_replicas: Option<usize>,
    pub has_failover: bool,
    /// For how many days it keeps snapshots, if it has [`Property::Snapshots`].
    pub snapshot_days: i64,
    /// Set if it has [`Property::Persistence`].
    pub persistence: Option<Persistence>,
}

impl Managed {
    /// Each parameter with its value as the service writes it.
    pub fn printed_parameters(&self) -> impl Iterator<Item = (&Parameter, String)> {
        self.parameters.iter().filter_map(|parameter| {
            let value = self.values.parameter(&parameter.name)?;
            Some((parameter, print_parameter(&self.values.target, &parameter.name, &value)))
        })
    }

    /// The parameter that sets a setting, or the first of those that set a part of it.
    pub fn parameter_for(&self, key: &SettingKey) -> Option<&Parameter> {
        self.parameters.iter().find(|parameter| self.values.parameter_key(&parameter.name) == *key)
    }

    /// Whether the spec decides a directive, through a parameter or a property. If the spec does not set such a
    /// directive, the server's default applies. The service chooses the values of all others, and does not document
    /// them.
    pub(crate) fn controls(&self, directive: &Directive) -> bool {
        // The limits of replicas are the service's, even if those of the other clients are parameters.
        let is_parameter = directive.name != CLIENT_OUTPUT_BUFFER_LIMIT
            && self.values.entry(&SettingKey::Setting(directive.name.to_owned())).is_some();
        is_parameter || self.persistence.is_some() && is_database_property(directive.name)
    }
}

impl Deployment {
    pub fn node_type(&self) -> Option<&Spanned<String>> {
        self.spec.managed.as_ref()?.node_type.as_ref()
    }

    /// True unless the spec turns it off.
    pub fn is_encrypted_at_rest(&self) -> bool {
        self.spec
            .managed
            .as_ref()
            .and_then(|managed| managed.encryption_at_rest)
            .is_none_or(|flag| flag.value)
    }

    pub fn kms_key(&self) -> Option<&str> {
        Some(self.spec.managed.as_ref()?.kms_key.as_ref()?.as_str())
    }

    /// Whether it is on Redis Cloud's Essentials plan, where the plan determines the size.
    pub fn is_essentials(&self) -> bool {
        self.spec.managed.as_ref().and_then(|managed| managed.essentials).is_some_and(|flag| flag.value)
    }

    /// `maxmemory` of all shards, in bytes.
    pub fn total_memory(&self) -> Option<u64> {
        let bytes = self.nodes.first()?.config.bytes(MAXMEMORY)?;
        Some(bytes.saturating_mul(self.primary_count() as u64))
    }

    /// `maxmemory` of all shards, rounded up to tenths of a gigabyte. `None` unless the size is chosen in such steps.
    pub fn dataset_tenths(&self) -> Option<u32> {
        if self.is_essentials() || !self.platform.capabilities().has_size_steps {
            return None;
        }
        let bytes = self.nodes.first()?.config.bytes(MAXMEMORY)?;
        let shards = self.primary_count() as u128;
        // A service reports the size of each shard rounded up to whole megabytes. Take one megabyte per shard off, so
        // that this rounding cannot push the total into the next tenth.
        let total = (u128::from(bytes) * shards).saturating_sub(shards * MEGABYTE);
        let tenths = (total * 10).div_ceil(GIGABYTE).max(1);
        Some(u32::try_from(tenths).unwrap_or(u32::MAX))
    }

    /// The passwords of its users, or `requirepass` if it has no users.
    pub fn passwords(&self) -> impl Iterator<Item = &SecretRef> {
        let requirepass = if self.users.is_empty() { self.shared_settings.get(REQUIREPASS) } else { None };
        let user_passwords = self.users.iter().flat_map(|user| &user.passwords).filter_map(Password::secret);
        user_passwords.chain(requirepass.and_then(Setting::secret))
    }
}
