//! The container or unit around an existing server. The readers of `cachewright-scan` fill it in, and rules compare
//! it with the server's settings.
//!
//! A *unit* is a systemd service. Many fields are `Option<Span>`: they are set if the input has the property, and point
//! at the place for the finding. [`MappedText`] is text that remembers where it was written, and [`Fingerprints`] are
//! hashes of values, which show that a key was edited without interpreting it.

mod fingerprint;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cachewright_diagnostic::{MappedText, Span, Spanned};
use cachewright_servers::catalog::image::{Image, ImageReference, Retirement};

pub use self::fingerprint::{Fingerprint, Fingerprints, KeyEdit};
use crate::Secret;
use crate::spec::Platform;

/// The default ports of Redis, Sentinel and memcached.
pub const DEFAULT_PORTS: [u16; 3] = [6379, 26379, 11211];

/// How one server is run: its image, network, mounts, limits and probes. A field is `None` or empty if the input does
/// not set it.
#[derive(Debug, Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Runtime {
    pub platform: Platform,
    /// Whether the input is a Dockerfile alone. Ports, mounts and limits are chosen when the image is run, so they are
    /// unknown.
    pub is_image_only: bool,
    /// The known image that it runs. `None` for a custom image or a unit.
    pub image: Option<Spanned<&'static Image>>,
    /// The image reference with its tag, also for a custom image.
    pub image_name: Option<MappedText>,
    /// Set if the image has been retired.
    pub retired_image: Option<Spanned<&'static Retirement>>,
    /// The environment variable for extra server options, if the image's own script starts the server.
    pub flags_variable: Option<&'static str>,
    /// The field of an operator's resource that holds settings, or refers to them.
    pub settings_field: Option<&'static str>,
    /// The environment variable for the primary's password, if the primary itself is set through one of the image's
    /// variables.
    pub primary_password_variable: Option<&'static str>,
    /// A note for `import`, on how the spec treats the users that an operator creates for itself.
    pub operator_users_note: Option<&'static str>,
    /// Whether an operator or chart creates the pod. Its mounts, ports and probes are then unknown.
    pub is_managed: bool,
    /// Whether some of its mounts, ports or probes could not be read.
    pub is_partly_read: bool,
    pub workload: Option<Spanned<Workload>>,
    /// How many copies run from this declaration.
    pub replicas: Option<Spanned<u32>>,
    /// The number of shards in the cluster that an operator forms.
    pub shards: Option<u32>,
    pub network: Option<Spanned<NetworkMode>>,
    pub ports: Vec<PublishedPort>,
    /// (Name, address) of each entry that it adds to `/etc/hosts`. The address can be `host-gateway`.
    pub extra_hosts: Vec<(String, String)>,
    /// The Compose networks that it is on. Empty if they are unknown.
    pub networks: Vec<String>,
    /// The names of all services of its Compose project, whatever they run. `None` if one is unknown or confidential, or
    /// if it can reach containers of other projects.
    pub project_hosts: Option<Arc<BTreeSet<String>>>,
    /// The Kubernetes Services that forward to it, except headless ones.
    pub services: Vec<ServiceAddress>,
    /// Every address at which clients may reach its pod, also the uncertain ones. Only `import` uses them.
    pub pod_addresses: Vec<ClientAddress>,
    /// Whether none of its Services is headless, so that clients cannot choose a pod.
    pub has_only_shared_addresses: bool,
    /// The Kubernetes namespace.
    pub namespace: Option<String>,
    /// Whether the input names no namespace, so that it is chosen at installation.
    pub is_namespace_assumed: bool,
    /// In bytes.
    pub memory_limit: Option<Spanned<u64>>,
    /// If the memory limit is only the default of a chart, the value that replaces it, such as `master.resources`.
    pub memory_limit_field: Option<String>,
    /// In thousandths of a core.
    pub cpu_request: Option<u64>,
    /// Where the other containers of its pod are named, except those that are servers.
    pub sidecars: Vec<Span>,
    /// The hard limit on file descriptors.
    pub open_files_limit: Option<Spanned<u64>>,
    pub mounts: Vec<Mount>,
    /// Set if everything outside `mounts` is read-only.
    pub read_only_root: Option<Span>,
    /// Set if the image's entrypoint starts the server as root, without the capability SETUID or SETGID.
    pub root_without_setuid: Option<Span>,
    /// The URLs with which other services of its Compose project mean to reach it.
    pub client_urls: Vec<ClientUrl>,
    pub probes: Vec<Probe>,
    /// Where the input makes the server restart automatically after a crash. `None` with our own scripts, which refuse
    /// to start a primary that has lost its data.
    pub auto_restart: Option<Span>,
    /// Whether a Compose profile or a Swarm constraint decides where it runs, and if at all.
    pub may_run_apart: bool,
    pub unit_type: Option<Spanned<UnitType>>,
    /// The server's working directory at start.
    pub working_dir: Option<PathBuf>,
    /// The absolute path of the configuration file on the server's command line.
    pub config_file: Option<Spanned<PathBuf>>,
    /// Whether the container or unit ends when the server's command returns.
    pub is_last_command: bool,
    /// The command with which a shell starts the server as its child, without `exec` or a `trap`.
    pub shell_parent: Option<Span>,
    /// The names of variables that are set for this server alone and that nothing reads on the way to its start.
    /// Empty if any step of the start is unknown.
    pub unused_variables: Vec<Spanned<String>>,
    /// Mounted or copied server configuration that the server never reads. Empty if any step of the start is unknown.
    pub unused_config_files: Vec<Spanned<PathBuf>>,
    /// Where the input overrides the image's command that would load modules, if the new command loads none.
    pub command_without_modules: Option<Span>,
    /// The spans of the names of the directives that the image sets.
    pub image_directives: Vec<Span>,
    /// Passwords that reach the server as the text `$NAME`.
    pub unexpanded_passwords: Vec<Span>,
    /// Whether `unset-variable` reports that its password is empty.
    pub has_unset_password: bool,
    /// Whether the SQL database in the same stack also keeps no data.
    pub is_in_disposable_stack: bool,
    /// The names and keys of the Secrets that its variables come from.
    pub secret_references: Vec<MappedText>,
    /// Directives that need a directory which certainly does not exist.
    pub missing_dirs: Vec<(&'static str, PathBuf)>,
    /// Whether a `user` line or an ACL file declares the default user. The model of a sentinel does not show that.
    pub declares_default_user: bool,
    /// The files that a mount, the image or an earlier step puts in or below the server's data directory.
    pub placed_files: Vec<Spanned<PathBuf>>,
    /// Set if one of its volumes is named after its Compose project.
    pub project: Option<ProjectName>,
    /// The keys that no other field covers, such as `user`.
    pub other_keys: Fingerprints,
    /// The values of the chart or operator that creates it, if any.
    pub values: Option<Arc<Values>>,
}

/// A literal `redis://` or `rediss://` URL in the environment of an application. A field is `None` if something else
/// than the URL may decide it, such as a variable `REDIS_PASSWORD`.
#[derive(Debug, Clone)]
pub struct ClientUrl {
    /// The name of the application's service.
    pub application: String,
    /// The name of the variable.
    pub span: Span,
    pub host: ClientHost,
    pub port: Option<u16>,
    pub uses_tls: Option<bool>,
    pub login: Option<ClientLogin>,
}

/// Where the host of a [`ClientUrl`] leads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientHost {
    Server,
    /// It is a name of the server, but the two share no network.
    OtherNetwork,
    /// The application's own container.
    Loopback,
    /// No service has that name.
    Nowhere,
}

#[derive(Debug, Clone)]
pub enum ClientLogin {
    Anonymous,
    /// `user` is empty in `redis://:PASSWORD@HOST`.
    Password {
        user: Secret<String>,
        password: Secret<Vec<u8>>,
    },
}

/// The values of a Helm chart or of an operator's resource. All servers that it creates share them.
#[derive(Debug, Clone, Default)]
pub struct Values {
    /// The values that cachewright interprets. An edit to one mostly shows as a change of the servers.
    pub read: Fingerprints,
    /// The values that cachewright does not interpret.
    pub unread: Fingerprints,
    /// Whether the release has one exact chart version, and the chart replaces its pods whenever that changes.
    pub restarts_on_bump: bool,
    /// Whether the chart is known to replace its pods whenever their configuration file changes.
    pub restarts_on_config: bool,
    /// The value that sets the type of the `strategy` of the chart's Deployment.
    pub strategy_field: Option<String>,
}

impl Values {
    /// In [`Values::unread`], these say which chart it is: its name, its repository and its version.
    pub const CHART_KEYS: [&'static str; 3] = ["chart", "chart repository", Self::CHART_VERSION];
    pub const CHART_VERSION: &'static str = "chart version";
}

/// What a Compose project is named after.
#[derive(Debug, Clone, Default)]
pub struct ProjectName {
    /// The top-level `name` of the Compose file.
    pub declared: Option<MappedText>,
    /// The name of its directory, which applies without a `name`.
    pub directory: Option<String>,
}

impl Runtime {
    /// In [`Runtime::other_keys`], the whole command line. Most of it is also in the server's settings.
    pub const COMMAND: &'static str = "command";
    /// In [`Runtime::other_keys`], the variables from env files and Secrets. Other variables have paths below this key.
    pub const ENVIRONMENT: &'static str = "environment";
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
        ImageReference::parse(self.image_name.as_ref()?).volume(self.image?.value)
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
            && self.network.is_none()
            && self.is_last_command
            && self.image.is_some()
    }

    /// The innermost mount that contains an absolute path.
    pub fn mount_containing(&self, path: &Path) -> Option<&Mount> {
        self.mounts.iter().filter(|mount| path.starts_with(&mount.path)).max_by_key(|mount| &mount.path)
    }
}

/// The kind of Kubernetes resource that owns a pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::EnumString, strum::Display)]
pub enum Workload {
    Pod,
    Deployment,
    ReplicaSet,
    ReplicationController,
    StatefulSet,
    DaemonSet,
    Job,
    CronJob,
}

/// A network other than a private one for this container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NetworkMode {
    Host,
    /// Other containers reach it on loopback, as in a pod.
    Shared,
    Disabled,
    Unknown,
}

/// An entry of `ports` in Compose, or a port of a Service.
#[derive(Debug, Clone, Copy)]
pub struct PublishedPort {
    /// The port in the container.
    pub target: u16,
    /// The port that clients use. `None` if it is assigned at start, or unknown.
    pub published: Option<u16>,
    pub is_udp: bool,
    pub scope: PortScope,
    pub span: Span,
}

/// A Service that only forwards the ports that it lists. A headless one is just a name for its pods.
#[derive(Debug, Clone)]
pub struct ServiceAddress {
    /// Its name, in the long and short forms.
    pub names: Vec<String>,
    /// (Port of the Service, port in the container).
    pub ports: Vec<(u16, u16)>,
}

/// An address at which clients may reach a server.
#[derive(Debug, Clone)]
pub struct ClientAddress {
    pub kind: AddressKind,
    /// For a load balancer, a node port or a host port, the name of its Service or workload. It may be confidential.
    pub host: String,
    /// The port that clients use. `None` if it is assigned at start, or unknown.
    pub port: Option<u16>,
    /// The port of the server. `None` if it is unknown.
    pub target: Option<u16>,
}

impl ClientAddress {
    /// A name that leads straight to the server, and so has all its ports.
    pub fn direct(host: String) -> Self {
        ClientAddress { kind: AddressKind::Name, host, port: None, target: None }
    }

    pub fn is_direct(&self) -> bool {
        self.kind == AddressKind::Name && self.port.is_none() && self.target.is_none()
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum AddressKind {
    /// The name or address of a host, container, pod or Service.
    Name,
    /// A Service that is meant for the primary alone.
    Primary,
    /// Any other Service that gets its pods at run time.
    Uncertain,
    /// An IP address or a DNS record that a Service asks for.
    Fixed,
    LoadBalancer,
    NodePort,
    HostPort,
}

impl AddressKind {
    /// Whether it is a name in the network of the servers.
    pub fn is_internal(self) -> bool {
        matches!(self, AddressKind::Name | AddressKind::Primary | AddressKind::Uncertain)
    }
}

/// Who can connect to a published port, from fewest to most.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum PortScope {
    /// It depends on a value that we do not have.
    Unknown,
    /// Other pods, through a `ClusterIP` Service.
    Cluster,
    /// Processes on the host.
    Loopback,
    /// A network that the user chose: one private address of the host, or an internal load balancer.
    Restricted,
    /// Whoever can reach the host or node.
    AllInterfaces,
    LoadBalancer,
}

#[derive(Debug, Clone)]
pub struct Mount {
    /// The absolute path that the server sees.
    pub path: PathBuf,
    pub storage: Storage,
    /// What identifies the storage: a volume, claim, host path or Secret, and a path in it.
    pub source: Vec<MappedText>,
    /// Set if each pod of a `StatefulSet` claims a volume of its own.
    pub claim: Option<VolumeClaim>,
    pub is_read_only: bool,
    /// A single mounted file cannot be replaced by a rename.
    pub is_single_file: bool,
    /// Another server's mount of the same storage, or this one if replicas share it.
    pub shared_with: Option<Span>,
    /// Whether an update starts a new server on this storage before it stops the old one.
    pub is_shared_in_rollout: bool,
    pub span: Span,
}

#[derive(Debug, Clone)]
pub struct VolumeClaim {
    pub bytes: Option<u64>,
    pub storage_class: Option<MappedText>,
}

impl Mount {
    /// A writable directory that no other server uses.
    pub fn new(path: PathBuf, storage: Storage, span: Span) -> Self {
        Mount {
            path,
            storage,
            claim: None,
            is_read_only: false,
            is_single_file: false,
            shared_with: None,
            is_shared_in_rollout: false,
            source: Vec::new(),
            span,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Storage {
    /// Outlives the container: a named volume, a bind mount or a claim.
    Persistent,
    /// An `emptyDir` or an anonymous volume.
    Ephemeral,
    /// A tmpfs.
    Memory,
    /// A `ConfigMap`, a Secret, or their counterparts in Compose.
    Config,
    Unknown,
}

/// A health check whose target is known.
#[derive(Debug, Clone)]
pub struct Probe {
    pub kind: ProbeKind,
    pub action: ProbeAction,
    pub span: Span,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::Display)]
pub enum ProbeKind {
    /// Docker's `healthcheck`.
    #[strum(to_string = "health check")]
    Health,
    #[strum(to_string = "liveness probe")]
    Liveness,
    #[strum(to_string = "readiness probe")]
    Readiness,
    #[strum(to_string = "startup probe")]
    Startup,
}

impl ProbeKind {
    pub fn effect_of_failure(self) -> &'static str {
        match self {
            ProbeKind::Health => "the container is never healthy, so services that wait for it do not start",
            ProbeKind::Readiness => "the pod is never ready, so its Services send it no clients",
            ProbeKind::Liveness | ProbeKind::Startup => "Kubernetes keeps restarting the container",
        }
    }
}

#[derive(Debug, Clone)]
pub enum ProbeAction {
    Tcp {
        port: u16,
    },
    Http {
        port: u16,
    },
    /// A call of `redis-cli` or `valkey-cli`.
    Cli {
        port: u16,
        uses_tls: bool,
        /// False only if it certainly sends no password.
        logs_in: bool,
        /// Whether an error reply fails the probe; `None` if that is unknown.
        checks_reply: Option<bool>,
    },
}

/// `Type=` of a systemd service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnitType {
    /// Also `exec` and `idle`.
    Simple,
    Forking,
    /// Also `notify-reload`.
    Notify,
    Other,
}
