//! The container or unit around an existing server. The readers of `cachewright-scan` fill it in, and rules compare
//! it with the server's settings.
//!
//! A *unit* is a systemd service. Many fields are `Option<Span>`: they are set if the input has the property, and point
//! at the place for the finding. [`Fingerprints`] are hashes of values, which show that a key
//! was edited without interpreting it.

mod files;
mod fingerprint;
mod image;
mod limits;
mod network;
mod placement;
mod probe;
mod start;
mod values;

use std::path::Path;
use std::sync::Arc;

use cachewright_servers::catalog::image::ImageReference;

pub use self::files::{Files, Mount, Storage, VolumeClaim};
pub use self::fingerprint::{Fingerprint, Fingerprints, KeyEdit};
pub use self::image::ImageUse;
pub use self::limits::Limits;
pub use self::network::{
    AddressKind, ClientAddress, ClientHost, ClientLogin, ClientUrl, DEFAULT_PORTS, NetworkMode, Networking,
    PortScope, PublishedPort, ServiceAddress,
};
pub use self::placement::{Placement, ProjectName, Workload};
pub use self::probe::{Probe, ProbeAction, ProbeKind, ProbeLogin};
pub use self::start::{Start, UnitType};
pub use self::values::Values;
use crate::spec::Platform;

/// How one server is run: its image, network, mounts, limits and probes. A field is `None` or empty if the input does
/// not set it.
#[derive(Debug, Clone, Default)]
pub struct Runtime {
    pub platform: Platform,
    /// Whether the input is a Dockerfile alone. Ports, mounts and limits are chosen when the image is run, so they are
    /// unknown.
    pub is_image_only: bool,
    /// The field of an operator's resource that holds settings, or refers to them.
    pub settings_field: Option<&'static str>,
    /// A note for `import`, on how the spec treats the users that an operator creates for itself.
    pub operator_users_note: Option<&'static str>,
    /// Whether an operator or chart creates the pod. Its mounts, ports and probes are then unknown.
    pub is_managed: bool,
    /// Whether some of its mounts, ports or probes could not be read.
    pub is_partly_read: bool,
    pub image: ImageUse,
    pub placement: Placement,
    pub network: Networking,
    pub limits: Limits,
    pub files: Files,
    pub start: Start,
    pub probes: Vec<Probe>,
    /// The keys that no other field covers, such as `user`.
    pub other_keys: Fingerprints,
    /// The values of the chart or operator that creates it, if any.
    pub values: Option<Arc<Values>>,
}

impl Runtime {
    /// In [`Runtime::other_keys`], the whole command line. Most of it is also in the server's settings.
    pub const COMMAND: &'static str = "command";
    /// In [`Runtime::other_keys`], the variables from env files and Secrets. Other variables have paths below this key.
    pub const ENVIRONMENT: &'static str = "environment";
    /// The key for the rules of the policies that select a pod.
    pub const NETWORK_POLICY: &str = "NetworkPolicy";
    /// The keys for the fields of its claims and its Services that cannot be edited.
    pub const CLAIM: &str = "PersistentVolumeClaim";
    pub const SERVICE: &str = "Service";
    /// In [`Runtime::other_keys`], the command line without the server and its options.
    pub const PROGRAM: &'static str = "program";
    /// In [`Runtime::other_keys`], the keys of a workload that cannot change once it exists.
    pub const FIXED_KEYS: [&'static str; 4] =
        ["podManagementPolicy", "selector", "serviceName", "volumeClaimTemplates"];

    /// The runtime of a pod that an operator or chart creates, and about which nothing else is known.
    pub fn managed(platform: Platform) -> Self {
        Runtime { platform, is_managed: true, ..Runtime::default() }
    }

    pub fn is_container(&self) -> bool {
        self.platform.has_containers()
    }

    /// The `VOLUME` that its image certainly has.
    pub fn image_volume(&self) -> Option<&'static Path> {
        ImageReference::parse(self.image.name.as_ref()?).volume(self.image.known?.value)
    }

    /// Whether it is a container that the input runs on one machine, as a Compose service is.
    pub fn is_on_one_machine(&self) -> bool {
        self.platform.is_one_machine() && !self.is_image_only
    }

    pub fn has_known_mounts(&self) -> bool {
        !self.is_image_only && !self.is_managed && !self.is_partly_read
    }

    /// Whether no other program shares its ports and its loopback interface.
    pub fn is_alone_on_network(&self) -> bool {
        self.is_container()
            && self.has_known_mounts()
            && self.network.mode.is_none()
            && self.start.is_last_command
            && self.image.known.is_some()
    }

    /// The innermost mount that contains an absolute path.
    pub fn mount_containing(&self, path: &Path) -> Option<&Mount> {
        self.files.mounts.iter().filter(|mount| path.starts_with(&mount.path)).max_by_key(|mount| &mount.path)
    }
}
