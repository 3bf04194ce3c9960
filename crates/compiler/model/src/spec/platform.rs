//! The platforms that run servers, such as hosts, containers or a managed service, and what each can do. The table is
//! `schemas/platforms.toml`.
//!
//! A [`Platform`] deliberately has no variants to match on, so that code has to ask for a capability. Code that is
//! about one platform belongs in its directory of `cachewright-platforms`.

use std::fmt;
use std::sync::LazyLock;

use cachewright_servers::catalog::managed::ManagedService;
use serde::Deserialize;

use crate::Property;

static TABLE: LazyLock<Vec<Capabilities>> = LazyLock::new(|| {
    #[derive(Deserialize)]
    struct File {
        platform: Vec<Capabilities>,
    }
    let file: File = toml::from_str(include_str!("../../../../../schemas/platforms.toml"))
        .unwrap_or_else(|error| panic!("invalid built-in table of platforms: {error}"));
    file.platform
});

/// A row of the table. Platforms are ordered as their rows are, and the first is the default of a spec with a
/// `[hosts]` table.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Platform(u8);

/// What a platform can do. A switch is off unless its row sets it.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Capabilities {
    name: String,
    title: String,
    /// One sentence for the reference of the spec language.
    pub(crate) about: String,
    runs_on: RunsOn,
    /// The name at which a node is reached, with the placeholders `{node}`, `{group}` and `{namespace}`. `None` if the
    /// spec declares the address, or a service assigns it.
    pub(crate) address: Option<String>,
    /// Replaces `address` for a standalone server or a memcached.
    pub(crate) standalone_address: Option<String>,
    /// The number of zones over which the platform itself spreads the nodes of a deployment.
    pub zones: Option<usize>,
    has_plain_files: bool,
    is_one_machine: bool,
    has_pods: bool,
    /// Whether a container gets an anonymous volume for each `VOLUME` of its image. Otherwise, that is up to the
    /// container runtime.
    pub creates_image_volumes: bool,
    /// What the user chooses about a managed cache, besides its parameters.
    properties: Vec<Property>,
    /// Whether the service has parameters that no server has: `managed.parameters` in a spec.
    pub has_own_parameters: bool,
    /// Whether the service's API reports all parameters. Otherwise, some are only set with `CONFIG SET`.
    pub reports_parameters: bool,
    /// Whether the service chooses the port if the spec does not.
    pub assigns_port: bool,
    /// Whether the size of a cache is chosen in tenths of a gigabyte, and not in bytes.
    pub has_size_steps: bool,
    /// Whether the service gives the default user a password if the spec does not.
    pub always_has_password: bool,
    /// The help of the flag with which `import` reads the service's API, if it has one.
    pub api_flag: Option<String>,
    pub advice: Advice,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum RunsOn {
    #[default]
    Hosts,
    Containers,
    Service,
}

/// The parts of messages that differ between platforms. A field is `None` if the platform has nothing to add.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Advice {
    /// How to get the value of a variable into a setting.
    pub expand_variable: Option<String>,
    /// When a container without a volume loses its data.
    pub without_volume: Option<String>,
    /// Where a port is reachable that is published on all interfaces.
    pub published: Option<String>,
    /// How to close such a port.
    pub unpublish: Option<String>,
    /// Why a firewall does not close it.
    pub firewall: Option<String>,
    /// What to know when giving a probe a password.
    pub probe_password: Option<String>,
    /// How to compare a managed cache whose spec has no endpoint.
    pub without_endpoint: Option<String>,
}

impl Platform {
    pub fn all() -> impl Iterator<Item = Platform> {
        (0..=u8::MAX).take(TABLE.len()).map(Platform)
    }

    /// The platform that a spec calls `name`. Only for decoding, and for the platform's own code.
    pub fn named(name: &str) -> Option<Platform> {
        Self::all().find(|platform| platform.name() == name)
    }

    /// The platform with plain files. A spec has it if it has neither `platform` nor a `[hosts]` table.
    ///
    /// # Panics
    /// If the built-in table of platforms lacks it.
    pub fn plain_files() -> Platform {
        Self::all().find(|platform| platform.has_plain_files()).expect("the table has such a row")
    }

    /// Whether this is the platform of a spec that has a `[hosts]` table, and does not set `platform`.
    pub fn is_default(self) -> bool {
        self == Platform::default()
    }

    pub fn capabilities(self) -> &'static Capabilities {
        &TABLE[usize::from(self.0)]
    }

    pub fn advice(self) -> &'static Advice {
        &self.capabilities().advice
    }

    /// Its name in a spec.
    pub fn name(self) -> &'static str {
        &self.capabilities().name
    }

    /// Its name in messages.
    pub fn title(self) -> &'static str {
        &self.capabilities().title
    }

    /// Whether its servers run on the machines that the spec names.
    pub fn has_hosts(self) -> bool {
        self.capabilities().runs_on == RunsOn::Hosts
    }

    /// Whether its servers run directly on the rendered files, which the user's own tools install and start.
    pub fn has_plain_files(self) -> bool {
        self.capabilities().has_plain_files
    }

    /// Whether its servers run under our systemd units, which `apply` installs.
    pub fn has_units(self) -> bool {
        self.has_hosts() && !self.has_plain_files()
    }

    pub fn has_containers(self) -> bool {
        self.capabilities().runs_on == RunsOn::Containers
    }

    /// Whether a service runs the servers, with their replication, failover and certificates.
    pub fn is_managed(self) -> bool {
        self.capabilities().runs_on == RunsOn::Service
    }

    /// Whether all of its containers share one machine, on which they publish their ports.
    pub fn is_one_machine(self) -> bool {
        self.capabilities().is_one_machine
    }

    /// Whether its containers are grouped in pods, which share an address, and which clients reach through Services.
    pub fn has_pods(self) -> bool {
        self.capabilities().has_pods
    }

    /// What the user chooses about a cache, besides its parameters. Empty unless it is managed.
    pub fn properties(self) -> &'static [Property] {
        &self.capabilities().properties
    }

    /// Whether the user can choose this property of a cache. Always false unless the platform is managed.
    pub fn has(self, property: Property) -> bool {
        self.capabilities().properties.contains(&property)
    }

    /// The versions, limits and parameters of a managed service.
    pub fn service(self) -> Option<&'static ManagedService> {
        ManagedService::for_platform(self.name())
    }
}

impl fmt::Debug for Platform {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_row_has_what_its_kind_of_platform_needs() {
        assert!(Platform::default().has_hosts());
        for platform in Platform::all() {
            let row = platform.capabilities();
            let advice = platform.advice();
            assert_eq!(Platform::named(platform.name()), Some(platform));
            assert!(!row.title.is_empty() && !row.about.is_empty(), "{platform:?}");
            assert!(row.zones != Some(0), "{platform:?}");
            for text in [&row.address, &advice.without_volume, &advice.published, &advice.unpublish] {
                assert_eq!(text.is_some(), platform.has_containers(), "{platform:?}");
            }
            assert_eq!(advice.expand_variable.is_none(), platform.is_managed(), "{platform:?}");
            assert_eq!(advice.without_endpoint.is_some(), platform.is_managed(), "{platform:?}");
            assert_eq!(platform.service().is_some(), platform.is_managed(), "{platform:?}");
            assert_eq!(platform.has(Property::Version), platform.is_managed(), "{platform:?}");
        }
    }
}
