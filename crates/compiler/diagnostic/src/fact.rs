//! What a rule must know about a server before it can judge it.

use strum::{IntoStaticStr, VariantArray};

/// Something that an input may show about its servers. A rule lists the facts that it needs, and runs wherever they are
/// known: in a spec, in a redis.conf, in a pod or in Terraform.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "kebab-case")]
pub enum Fact {
    // About one server.
    /// The lines of its files and its command line, as the server reads them. It may have more settings than these.
    Lines,
    /// Its resource in Terraform or in the API of a managed service.
    Resource,
    /// All of its settings, so that the default applies to those that are not set. Single values may still be unknown.
    Settings,
    /// Its ACL users.
    Users,
    /// ACL rules define its default user, and not `requirepass`.
    DefaultUserRules,
    /// Whether a new user gets all channels. The default changed in 7.0.
    ChannelDefault,
    /// Whether protected mode is on. The default depends on the release and on the image.
    ProtectedMode,
    /// Its minor version: stated, or safe to assume.
    Version,
    /// Which upstream release it runs. A distribution's package may have later fixes than its number says.
    Release,
    /// The container or unit that starts it: ports, mounts, limits, probes and variables.
    Runtime,
    /// The user runs the server, and not a cloud provider. A managed service has its own certificates, and settings that it does not show.
    SelfManaged,
    /// It listens on the networks of its machine. A container must listen on all of its own addresses.
    HostNetwork,

    // About several servers.
    /// Which servers form a set, their roles, and the settings of each.
    Roles,
    /// How many replicas each primary has.
    Replicas,
    /// Which nodes of a cluster form each shard. Files do not show that: shards are assigned at run time.
    Shards,
    /// Which servers connect to which, the login that each uses, and the users of the other.
    Links,
    /// The address that each replica and sentinel is given for its primary. A topology derives them, so they cannot be
    /// wrong there.
    Addresses,
    /// The machine of every node: its address, and what is declared of its memory, CPUs and kernel.
    Hosts,

    // What the user declares.
    /// What a deployment is for: its purpose, the failures that it survives, its load and its clients.
    Intent,
    /// What is stored, and who uses it.
    Keyspaces,
    /// cachewright writes the files and scripts that start the servers.
    Rendered,
    /// The spec language: keys, layers, profiles, pins, templates and lint levels.
    Spec,

    /// The state of running servers: measured, or for `diff`, predicted from the old spec.
    Measurements,
}

impl Fact {
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// A set of facts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Facts(u32);

const _: () = assert!(Fact::VARIANTS.len() <= u32::BITS as usize);

impl Facts {
    pub const fn of(facts: &[Fact]) -> Self {
        let mut bits = 0;
        let mut index = 0;
        while index < facts.len() {
            bits |= 1 << facts[index] as u32;
            index += 1;
        }
        Facts(bits)
    }

    pub fn has(self, fact: Fact) -> bool {
        self.includes(Facts::of(&[fact]))
    }

    pub fn includes(self, other: Facts) -> bool {
        self.0 & other.0 == other.0
    }

    #[must_use]
    pub fn with(self, other: Facts) -> Self {
        Facts(self.0 | other.0)
    }

    #[must_use]
    pub fn without(self, other: Facts) -> Self {
        Facts(self.0 & !other.0)
    }

    pub fn iter(self) -> impl Iterator<Item = Fact> {
        Fact::VARIANTS.iter().copied().filter(move |fact| self.has(*fact))
    }
}
