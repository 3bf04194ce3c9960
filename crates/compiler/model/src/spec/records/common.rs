//! Records that several kinds of deployments share: hosts, `config` tables, TLS, builds, lints.

use cachewright_diagnostic::{Span, Spanned};

use crate::spec::decode::{Decode, Decoder, choice, record, report_wrong_type};
use crate::spec::host_paths::DataDir;
use crate::spec::names::Name;
use crate::spec::raw::{RawNode, RawValue, Unset};
use crate::spec::scalars::{ByteSize, Date, SecretRef};
use crate::spec::shape::{DescribeSyntax, Shape};

record! {
    /// A machine that servers run on.
    "a host"
    pub struct HostSpec {
        /// The IP address or host name that other nodes and clients use. `${host}` stands for the host's name.
        address: required String,
        /// The groups that it is in. `hosts` and `replicas` can name a group in place of its hosts.
        groups: optional Vec<Spanned<Name>>,
        /// Its failure domain, such as an availability zone.
        zone: optional String,
        /// Its memory: a number of bytes, or a string such as `"32gb"`.
        memory: optional ByteSize,
        /// Its number of processors.
        #[validate(range(min = 1, max = 4096, message = "1 to 4096 processors"))]
        cpus: optional i64,
        /// The current kernel settings of the machine, by name (`"vm.overcommit_memory" = 1`).
        sysctl: optional Sysctl,
        /// The setting in `/sys/kernel/mm/transparent_hugepage/enabled`.
        transparent_hugepage: optional HugePages,
        /// Whether it can swap memory to disk.
        swap: optional bool,
    }
}

choice! {
    /// The kernel's setting for transparent huge pages.
    "a setting of transparent huge pages"
    pub enum HugePages {
        /// Always.
        Always = "always",
        /// Only for programs that ask for them.
        Madvise = "madvise",
        /// Never.
        Never = "never",
    }
}

/// Kernel settings by name.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Sysctl(pub Vec<(Spanned<String>, Spanned<String>)>);

impl Decode for Sysctl {
    const EXPECTED: &'static str = "a table of kernel settings, `{ \"vm.overcommit_memory\" = 1 }`";

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        let RawValue::Table(table) = &node.value else {
            return report_wrong_type(node, Self::EXPECTED, decoder);
        };
        let mut settings = Vec::new();
        flatten("", table, &mut settings, decoder);
        Some(Sysctl(settings))
    }
}

impl DescribeSyntax for Sysctl {
    fn shape() -> Shape {
        Shape::KernelSettings
    }
}

/// Without quotes, TOML reads `vm.overcommit_memory = 1` as nested tables. Both forms mean the same.
fn flatten(
    prefix: &str,
    table: &crate::spec::raw::RawTable,
    settings: &mut Vec<(Spanned<String>, Spanned<String>)>,
    decoder: &mut Decoder<'_>,
) {
    for (key, entry) in &table.entries {
        let name = if prefix.is_empty() { key.clone() } else { format!("{prefix}.{key}") };
        let value = match &entry.value.value {
            RawValue::Integer(number) => number.to_string(),
            RawValue::Text(text) => text.clone(),
            RawValue::Table(inner) => {
                flatten(&name, inner, settings, decoder);
                continue;
            }
            _ => {
                report_wrong_type::<()>(&entry.value, "a number or a string", decoder);
                continue;
            }
        };
        settings.push((Spanned::new(name, entry.key_span), Spanned::new(value, entry.value.span)));
    }
}

/// Server settings. Their values are parsed later, when the engine and version are known.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ConfigTable {
    /// The settings, sorted by name.
    pub entries: Vec<ConfigEntry>,
    /// The names that `unset` removes.
    pub unset: Vec<Unset>,
}

/// One setting as written.
#[derive(Debug, Clone, PartialEq)]
pub struct ConfigEntry {
    /// The directive's or option's name.
    pub name: Spanned<String>,
    pub value: RawNode,
    /// Where lower layers set the same name, oldest first.
    pub overridden_spans: Vec<Span>,
}

impl Decode for ConfigTable {
    const EXPECTED: &'static str = "a table of the server's own settings";

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        let RawValue::Table(table) = &node.value else {
            return report_wrong_type(node, Self::EXPECTED, decoder);
        };
        let entries = table
            .entries
            .iter()
            .map(|(name, entry)| ConfigEntry {
                name: Spanned::new(name.clone(), entry.key_span),
                value: entry.value.clone(),
                overridden_spans: entry.overridden_spans.clone(),
            })
            .collect();
        Some(ConfigTable { entries, unset: table.unset.clone() })
    }
}

impl DescribeSyntax for ConfigTable {
    fn shape() -> Shape {
        Shape::Config
    }
}

record! {
    /// What a server was compiled with, if it differs from the usual build.
    "a build"
    pub struct BuildSpec {
        /// TLS (true if absent).
        tls: optional bool,
        /// Active defragmentation, which needs the bundled jemalloc (true if absent).
        defrag: optional bool,
        /// Support for systemd notification (true if absent).
        systemd: optional bool,
        /// Compressed replication, which Redis only has with `BUILD_COMPRESSION=yes` (false if absent).
        compression: optional bool,
        /// `true` if it may have any module, so that unknown settings are accepted. For memcached: the parts of
        /// special builds, such as the proxy.
        modules: optional bool,
        /// The memory allocator, for memory estimates. If absent, estimates for hosts cover both kinds of jemalloc.
        allocator: optional Allocator,
    }
}

choice! {
    /// The memory allocator of Redis or Valkey.
    "an allocator"
    pub enum Allocator {
        /// The bundled jemalloc, as in the official images and in builds from source.
        Jemalloc = "jemalloc",
        /// The system's jemalloc, as in the packages of Debian and Ubuntu. Small keys take up to 28% more.
        SystemJemalloc = "system-jemalloc",
        /// The allocator of glibc: `MALLOC=libc`.
        Libc = "libc",
    }
}

record! {
    /// The user that sentinels log in as.
    "credentials"
    pub struct CredentialsSpec {
        /// The ACL user (the default user if absent).
        user: optional String,
        /// The password.
        password: required SecretRef,
    }
}

record! {
    /// The user that replicas log in as.
    "a replication login"
    pub struct ReplicationSpec {
        /// The ACL user (the default user if absent).
        user: optional String,
        /// The password. Without it, replicas and sentinels log in with their TLS certificates, whose common names must
        /// be those of their users. That needs Redis 8.6 or Valkey 9.0.
        password: optional SecretRef,
    }
}

record! {
    /// The user that `drift` logs in as.
    "an observer"
    pub struct ObserverSpec {
        /// Its name. On Redis and Valkey, it gets exactly the permissions that `drift` needs.
        user: required String,
        /// Its password.
        password: required SecretRef,
        /// Whether `analyze` may also sample keys: their names, sizes and ages, but no values (false if absent).
        /// Sentinels and memcached ignore it.
        analyze: optional bool,
    }
}

record! {
    /// Certificates, and which connections use TLS.
    "a TLS table"
    pub struct TlsSpec {
        /// A second port, for TLS (if absent, `port` itself uses TLS). It counts up like `port`.
        port: optional crate::spec::scalars::Port,
        /// Whether the plain port stays open beside `tls.port` (true if absent). Once it is closed, `port` only names the
        /// nodes, their units and their directories.
        plain_port: optional bool,
        /// The server's certificate: a path on the host.
        cert_file: required String,
        /// The key of the certificate: a path on the host.
        key_file: required String,
        /// The password of the key, if it has one.
        key_file_password: optional SecretRef,
        /// The file with certificate authorities: a path on the host.
        ca_cert_file: optional String,
        /// A directory with certificate authorities: a path on the host.
        ca_cert_dir: optional String,
        /// The name that all certificates of these servers are valid for. `drift` checks it before it logs in (the
        /// `address` of the host if absent).
        server_name: optional String,
        /// Whether clients need a certificate (if absent, the server's default: they do).
        auth_clients: optional AuthClients,
        /// Whether replication uses TLS (true if absent and there are replicas).
        replication: optional bool,
        /// Whether the cluster bus uses TLS (true if absent).
        cluster_bus: optional bool,
    }
}

impl TlsSpec {
    /// Whether the servers also accept connections without TLS.
    pub fn has_plain_port(&self) -> bool {
        self.port.is_some() && self.plain_port.is_none_or(|flag| flag.value)
    }
}

choice! {
    /// Whether clients need a certificate.
    "a rule for client certificates"
    pub enum AuthClients {
        /// Required.
        Required = "required",
        /// Optional, but checked if present.
        Optional = "optional",
        /// Not needed and not checked.
        No = "no",
    }
}

record! {
    /// What differs on one node.
    "a node"
    pub struct NodeSpec {
        /// Its port (derived from the deployment's if absent).
        port: optional crate::spec::scalars::Port,
        /// Its data directory (derived from the deployment's if absent).
        data_dir: optional DataDir,
        /// Server settings that override the deployment's.
        config: optional ConfigTable,
    }
}

choice! {
    /// The failure that a deployment must keep serving through.
    "a failure to survive"
    pub enum Survives {
        /// It may stop serving after any failure.
        Nothing = "nothing",
        /// It keeps serving when any one host fails.
        Host = "host",
        /// It keeps serving when any one zone fails.
        Zone = "zone",
    }
}

impl Survives {
    /// The kinds of failure that it covers: surviving a zone includes surviving a host.
    pub fn domains(self) -> &'static [Survives] {
        match self {
            Survives::Nothing => &[],
            Survives::Host => &[Survives::Host],
            Survives::Zone => &[Survives::Host, Survives::Zone],
        }
    }
}

choice! {
    /// What the data are for.
    "a purpose"
    pub enum Purpose {
        /// A cache: the data can be computed again.
        Cache = "cache",
        /// A store: the data exist nowhere else.
        Store = "store",
        /// A queue: work to be done, each item once.
        Queue = "queue",
    }
}

choice! {
    /// The level of a lint.
    "a lint level"
    pub enum LintLevel {
        /// Findings are errors.
        Error = "error",
        /// Findings are warnings.
        Warn = "warn",
        /// Findings are recommendations, and never fail a command.
        Info = "info",
        /// Like `info`, with the lowest priority.
        Hint = "hint",
        /// Findings are not reported.
        Allow = "allow",
    }
}

record! {
    /// A lint level with a reason and an expiry date.
    "a lint level"
    pub struct LintSpec {
        /// How findings are reported.
        level: required LintLevel,
        /// Why, for readers of the spec.
        reason: optional String,
        /// The last day it applies (forever if absent). After that day, the finding is reported again.
        until: optional Date,
    }
}

/// The value of a lint: its level, alone or in a table.
#[derive(Debug, Clone, PartialEq)]
pub struct Lint(pub LintSpec);

impl Lint {
    /// Whether its last day is before `today`.
    pub fn is_expired(&self, today: Date) -> bool {
        self.until.is_some_and(|until| until.value < today)
    }
}

impl std::ops::Deref for Lint {
    type Target = LintSpec;

    fn deref(&self) -> &LintSpec {
        &self.0
    }
}

impl Decode for Lint {
    const EXPECTED: &'static str =
        "a lint level, `\"allow\"` or `{ level = \"allow\", reason = \"…\", until = 2027-03-01 }`";

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        match &node.value {
            RawValue::Text(_) => {
                let level = LintLevel::decode(node, decoder).map(|level| Spanned::new(level, node.span));
                Some(Lint(LintSpec { level, reason: None, until: None }))
            }
            RawValue::Table(_) => LintSpec::decode(node, decoder).map(Lint),
            _ => report_wrong_type(node, Self::EXPECTED, decoder),
        }
    }
}

impl DescribeSyntax for Lint {
    fn shape() -> Shape {
        Shape::AnyOf(vec![LintLevel::shape(), LintSpec::shape()])
    }

    fn map_shape() -> Shape {
        Shape::Lints(Box::new(Self::shape()))
    }
}
