//! What known client libraries need from a server, from `schemas/libraries.toml`. An ACL user names its libraries with
//! `library`, and gets the permissions that they need.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use cachewright_diagnostic::Spanned;
use cachewright_servers::catalog::{Target, Version};
use serde::Deserialize;

use crate::Deployment;
use crate::spec::{LibraryName, UserSpec};
use crate::users::existing_commands;

/// One entry of `schemas/libraries.toml`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Library {
    pub title: String,
    /// The version that the facts are from.
    pub tested: String,
    pub data: LibraryData,
    /// The oldest version of Redis that it runs on.
    pub since: Option<Version>,
    /// How long a connection that it keeps using can be idle, with its default settings.
    #[serde(default)]
    pub idle_seconds: u64,
    /// The commands that it also needs in a cluster. `None` if it does not support one.
    pub cluster: Option<String>,
    /// The patterns of the keys that it uses.
    #[serde(default)]
    pub(crate) keys: Vec<String>,
    /// The patterns of the channels that it uses. `{db}` expands to the number of each of the 16 default databases.
    #[serde(default)]
    channels: Vec<String>,
    /// The ACL categories whose commands it may send, except for those that are also in `denied_categories`.
    #[serde(default)]
    pub(crate) categories: Vec<String>,
    #[serde(default)]
    pub(crate) denied_categories: Vec<String>,
    /// The commands of `categories` that it does not get, separated by spaces.
    #[serde(default)]
    pub(crate) denied_commands: String,
    /// The commands that it sends, separated by spaces, with `|` before a subcommand.
    pub(crate) commands: String,
}

impl Library {
    /// Whether the application chooses the keys and commands, and not the library.
    pub fn is_general(&self) -> bool {
        self.data == LibraryData::Unknown
    }

    /// The channel patterns with `{db}` expanded. May contain duplicates.
    pub(crate) fn channels(&self) -> impl Iterator<Item = String> {
        self.channels
            .iter()
            .flat_map(|pattern| (0..16).map(|number| pattern.replace("{db}", &number.to_string())))
    }
}

/// What a library stores.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LibraryData {
    /// Queued jobs, which exist nowhere else.
    Jobs,
    Cache,
    None,
    /// Whatever the application stores.
    Unknown,
}

/// Commands that ordinary client libraries send without being asked. tests/servers/libraries/stock runs such libraries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientNeed {
    ClusterMap,
    /// Predis and redis-rb verify the server that a sentinel names.
    Role,
    /// A pipeline of redis-py is a transaction.
    Transactions,
    /// Locks are released by a script.
    Scripts,
    /// Most libraries carry on if these are refused.
    Handshake,
}

impl ClientNeed {
    /// What applies in any topology.
    pub const EVERYWHERE: [ClientNeed; 3] =
        [ClientNeed::Transactions, ClientNeed::Scripts, ClientNeed::Handshake];

    /// What a library needs to find the server of a key.
    pub fn for_topology(in_cluster: bool, is_monitored: bool) -> Option<Self> {
        if in_cluster { Some(ClientNeed::ClusterMap) } else { is_monitored.then_some(ClientNeed::Role) }
    }

    /// Its commands that the oldest target version has, each with its subcommand.
    pub fn commands(self, target: &Target) -> impl Iterator<Item = (&'static str, Option<&'static str>)> {
        let names = match self {
            ClientNeed::ClusterMap => {
                "cluster|slots cluster|shards cluster|nodes cluster|info command asking readonly"
            }
            ClientNeed::Role => "role",
            ClientNeed::Transactions => "multi exec discard watch unwatch",
            ClientNeed::Scripts => "eval evalsha script|load script|exists",
            ClientNeed::Handshake => "info ping client|setinfo client|setname",
        };
        existing_commands(names, target)
    }
}

static LIBRARIES: LazyLock<BTreeMap<String, Library>> = LazyLock::new(|| {
    toml::from_str(include_str!("../../../../../schemas/libraries.toml")).expect("tests read this file")
});

impl UserSpec {
    pub(crate) fn is_exporter(&self) -> bool {
        let mut libraries = self.library.iter().flat_map(|names| &names.value.0);
        libraries.any(|library| library.value == LibraryName::RedisExporter)
    }

    pub fn libraries(&self) -> impl Iterator<Item = Spanned<&'static Library>> {
        let names = self.library.iter().flat_map(|names| &names.value.0);
        names.map(|name| name.map(|name: LibraryName| &LIBRARIES[name.name()]))
    }
}

impl Deployment {
    /// The name of the first user with `library = "redis-exporter"`.
    pub fn exporter_user(&self) -> Option<&str> {
        self.spec.users.iter().find(|(_, user)| user.is_exporter()).map(|(name, _)| name.as_str())
    }

    /// The libraries of its users, each once.
    pub fn libraries(&self) -> impl Iterator<Item = Spanned<&'static Library>> {
        let all = self.spec.users.iter().flat_map(|(_, user)| user.libraries());
        all.map(|library| (&library.value.title, library)).collect::<BTreeMap<_, _>>().into_values()
    }
}

#[cfg(test)]
mod tests {
    use cachewright_servers::catalog::{Engine, acl};

    use super::*;

    #[test]
    fn every_library_has_known_commands_and_its_version_in_the_docs() {
        for name in LibraryName::WORDS {
            let library = &LIBRARIES[*name];
            for command in library
                .commands
                .split_whitespace()
                .chain(library.cluster.iter().flat_map(|names| names.split_whitespace()))
            {
                let (command, sub) =
                    command.split_once('|').map_or((command, None), |(command, sub)| (command, Some(sub)));
                let is_known = |engine| acl::command(engine, command, sub).is_some();
                assert!(is_known(Engine::Redis) || is_known(Engine::Valkey), "{name}: {command} {sub:?}");
            }
            assert!(include_str!("../../../../../docs/connect.md").contains(&library.tested), "{name}");
        }
    }
}
