//! What an input shows about its servers. It decides which rules run.

use cachewright_diagnostic::{Fact, Facts};
use cachewright_servers::catalog::Release;

use crate::spec::Platform;

/// Each fact is known, unreadable, or not part of this kind of input. A rule that lacks an unreadable fact applies and
/// could not run. One that lacks any other fact does not apply.
#[derive(Debug, Clone, Copy, Default)]
pub struct Knowledge {
    pub known: Facts,
    /// What the input has, behind a script or a variable that we could not follow.
    pub unreadable: Facts,
    /// The release that runs, if the catalog lacks it and the model has a later one in its place.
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

    pub fn of_spec() -> Self {
        let of_sets_and_intent = Facts::of(&[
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
        Knowledge { known: Self::OF_ONE_SERVER.with(of_sets_and_intent), ..Knowledge::default() }
    }

    pub fn add(&mut self, fact: Fact) {
        self.known = self.known.with(Facts::of(&[fact]));
    }

    pub fn add_unreadable(&mut self, fact: Fact) {
        self.known = self.known.without(Facts::of(&[fact]));
        self.unreadable = self.unreadable.with(Facts::of(&[fact]));
    }

    /// What is left of it for the servers on a platform.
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
