//! Which kinds of facts an input provides about its servers. For example, a spec declares hosts, and a lone redis.conf
//! does not. A rule only runs if the facts that it needs are known.

use cachewright_diagnostic::{Fact, Facts};
use cachewright_servers::catalog::Release;

use crate::spec::Platform;

/// Each fact is known, unreadable, or not part of this kind of input. A rule that needs an unreadable fact applies, but
/// could not run. A rule that needs a fact of the third kind does not apply at all.
#[derive(Debug, Clone, Copy, Default)]
pub struct Knowledge {
    pub known: Facts,
    /// Facts that the input has, but behind a script or a variable that we could not follow.
    pub unreadable: Facts,
    /// The release that the server really runs, if the catalog lacks it and the model uses a later release instead.
    pub substituted_release: Option<Release>,
}

impl Knowledge {
    /// What a spec, its rendered files and its running servers all show about each server.
    pub const OF_ONE_SERVER: Facts = Facts::of(&[
        Fact::Settings,
        Fact::Users,
        Fact::DefaultUserRules,
        Fact::ChannelDefault,
        Fact::ProtectedMode,
        Fact::Version,
        Fact::Release,
        Fact::SelfManaged,
        Fact::HostNetwork,
    ]);

    pub fn of(facts: &[Fact]) -> Self {
        Knowledge { known: Facts::of(facts), ..Knowledge::default() }
    }

    /// The facts that every spec provides.
    pub fn of_spec() -> Self {
        let fleet_facts = Facts::of(&[
            Fact::Roles,
            Fact::Replicas,
            Fact::Shards,
            Fact::Links,
            Fact::Hosts,
            Fact::Intent,
            Fact::Keyspaces,
            Fact::Rendered,
            Fact::Spec,
        ]);
        Knowledge { known: Self::OF_ONE_SERVER.with(fleet_facts), ..Knowledge::default() }
    }

    pub fn add(&mut self, fact: Fact) {
        self.known = self.known.with(Facts::of(&[fact]));
    }

    pub fn add_unreadable(&mut self, fact: Fact) {
        self.known = self.known.without(Facts::of(&[fact]));
        self.unreadable = self.unreadable.with(Facts::of(&[fact]));
    }

    /// Removes the facts that do not apply to servers on this platform.
    #[must_use]
    pub fn on(self, platform: Platform) -> Self {
        let hidden = if platform.is_managed() {
            // The service chooses machines and patch releases, and runs replication and failover itself.
            Facts::of(&[
                Fact::SelfManaged,
                Fact::HostNetwork,
                Fact::Release,
                Fact::Roles,
                Fact::Links,
                Fact::Hosts,
            ])
        } else if platform.has_containers() {
            Facts::of(&[Fact::HostNetwork])
        } else {
            Facts::default()
        };
        Knowledge { known: self.known.without(hidden), unreadable: self.unreadable.without(hidden), ..self }
    }
}
