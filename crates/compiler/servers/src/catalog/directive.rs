//! The types that describe directives. The data is in `schemas/directives.toml`.

use std::str::FromStr;

use serde::de::IntoDeserializer;
use serde::{Deserialize, Serialize};

use super::reader::{list, parsed};
use super::version::Feature;
use super::versioned::{Revision, Versioned};

/// A directive of redis.conf or valkey.conf. `CONFIG GET *` shows its aliases as separate rows.
pub type Directive = Versioned<DirectiveDetails, DirectiveProperties>;

/// The facts about a directive for a range of versions.
pub type DirectiveFacts = Revision<DirectiveProperties>;

/// The fields of a directive that are the same in all versions.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct DirectiveDetails {
    /// The directive's position in its catalog. It is less than `Catalog::directive_capacity`.
    #[serde(skip)]
    pub index: usize,
    /// The section of redis.conf that it belongs to.
    #[serde(default)]
    pub group: DirectiveGroup,
    /// Whether distributions backported it to versions before [`DirectiveFacts::since`], with a security fix.
    #[serde(default)]
    pub backported: bool,
    /// Why the default depends on the host or the build, if it does.
    pub default_varies: Option<&'static str>,
}

/// The version-dependent fields of a directive.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct DirectiveProperties {
    pub kind: ValueKind,
    /// The default as printed by `CONFIG GET` on a new server that was started with a configuration file. `None` if
    /// nothing is printed, or if it depends on the environment (`dir`).
    pub default: Option<&'static str>,
    /// The lowest and highest effective value. Values outside are accepted, but silently replaced by the nearest one
    /// inside (`hz` since 6.2.2).
    pub clamp: Option<(i128, i128)>,
    /// Whether `CONFIG SET` accepts it.
    #[serde(default = "default_true")]
    pub runtime: bool,
    #[serde(default)]
    pub shown: ConfigGetVisibility,
    #[serde(default)]
    pub repeat: RepeatBehavior,
    /// The build feature that it needs; see [`DirectiveProperties::without_feature`].
    pub needs: Option<Feature>,
    #[serde(default, rename = "without")]
    pub without_feature: MissingFeatureBehavior,
    /// Whether it still works, but is no longer recommended.
    #[serde(default)]
    pub deprecated: bool,
    /// Another setting that also affects which values are accepted.
    pub depends_on: Option<&'static str>,
    /// The directive to use instead, if these versions ignore it.
    pub instead: Option<&'static str>,
    /// Whether `CONFIG SET` needs `enable-protected-configs` (7.0+).
    #[serde(default)]
    pub protected: bool,
}

const fn default_true() -> bool {
    true
}

/// The kind of a directive's values, and how the server parses them.
#[derive(Debug, Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case", rename_all_fields = "kebab-case", deny_unknown_fields)]
pub enum ValueKind {
    /// `yes` or `no` (case-insensitive).
    Bool,
    /// One of a list of words (case-insensitive), in the server's order.
    #[serde(borrow, deserialize_with = "list")]
    Enum(&'static [EnumWord]),
    /// Several words from a list (bit flags), each once.
    #[serde(borrow, deserialize_with = "list")]
    Flags(&'static [EnumWord]),
    /// A decimal integer.
    Integer(NumericRange),
    /// A number of bytes with an optional unit (`1k` is 1000, `1kb` is 1024).
    Memory(NumericRange),
    /// A number of bytes or a percentage (of maxmemory), up to `max_percent`.
    MemoryOrPercent { numeric: NumericRange, max_percent: u8 },
    /// An octal number. The bounds apply to the parsed value.
    Octal(NumericRange),
    Text {
        /// Whether an empty string means "not set".
        #[serde(default)]
        empty_is_unset: bool,
        /// An additional check by the server.
        rule: Option<StringValidator>,
        /// The maximum length in bytes, if the server has a limit.
        max_bytes: Option<u32>,
        /// Whether the server keeps NUL bytes. Other strings end at the first one.
        #[serde(default)]
        binary: bool,
    },
    /// Has its own grammar, implemented in [`crate::value`].
    Special(SpecialSyntax),
    /// Accepted with one argument, but without effect.
    Ignored,
}

/// One value of an enum setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(from = "RawEnumWord")]
pub struct EnumWord {
    pub word: &'static str,
    /// The keyword that `CONFIG GET` returns for it. It differs if two keywords are synonyms: `oom-score-adj relative`
    /// is returned as `yes`.
    pub prints: &'static str,
    /// The build feature that it needs (`supervised systemd`).
    pub needs: Option<Feature>,
}

/// An [`EnumWord`] as written in the data file: a plain string, or a table.
#[derive(Deserialize)]
#[serde(untagged, deny_unknown_fields)]
enum RawEnumWord {
    Plain(&'static str),
    Detailed { word: &'static str, prints: Option<&'static str>, needs: Option<Feature> },
}

impl From<RawEnumWord> for EnumWord {
    fn from(raw: RawEnumWord) -> Self {
        match raw {
            RawEnumWord::Plain(word) => EnumWord { word, prints: word, needs: None },
            RawEnumWord::Detailed { word, prints, needs } => {
                EnumWord { word, prints: prints.unwrap_or(word), needs }
            }
        }
    }
}

/// The bounds and unit of a number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NumericRange {
    pub min: i128,
    pub max: i128,
    pub unit: ValueUnit,
}

/// Why a text is not a [`NumericRange`].
#[derive(Debug, thiserror::Error)]
pub enum ParseRangeError {
    #[error("{0:?} is not a range")]
    InvalidBounds(String),
    #[error(transparent)]
    UnknownUnit(serde::de::value::Error),
}

impl FromStr for NumericRange {
    type Err = ParseRangeError;

    /// Parses `0..65535 tcp-port`. A bound can be a type name: `i32` is `i32::MAX`, and `-i32` is `i32::MIN`.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (range, unit) = text.split_once(' ').unwrap_or((text, "none"));
        let bounds =
            range.split_once("..").and_then(|(low, high)| Some((parse_bound(low)?, parse_bound(high)?)));
        let (min, max) = bounds
            .filter(|(min, max)| min <= max)
            .ok_or_else(|| ParseRangeError::InvalidBounds(text.to_owned()))?;
        let unit = ValueUnit::deserialize(unit.into_deserializer()).map_err(ParseRangeError::UnknownUnit)?;
        Ok(NumericRange { min, max, unit })
    }
}

/// Parses one end of a range: a decimal number, an octal number such as `0o777`, or the limit of an integer type.
fn parse_bound(text: &str) -> Option<i128> {
    match text {
        "i32" => Some(i32::MAX.into()),
        "-i32" => Some(i32::MIN.into()),
        "u32" => Some(u32::MAX.into()),
        "i64" => Some(i64::MAX.into()),
        "u64" => Some(u64::MAX.into()),
        _ => match text.strip_prefix("0o") {
            Some(octal) => i128::from_str_radix(octal, 8).ok(),
            None => text.parse().ok(),
        },
    }
}

impl<'de> Deserialize<'de> for NumericRange {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        parsed(deserializer)
    }
}

/// What the number in a setting measures.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ValueUnit {
    None,
    Bytes,
    Kilobytes,
    Megabytes,
    Percent,
    Microseconds,
    Milliseconds,
    Seconds,
    Minutes,
    Hertz,
    Entries,
    /// Positive: entries; negative: a size class, -1 = 4 kB to -5 = 64 kB (`list-max-listpack-size`).
    EntriesOrSizeClass,
    Replicas,
    Clients,
    Threads,
    Count,
    TcpPort,
    PowerOfTwo,
}

/// A check on a string value, named after its `isValid*` function in config.c.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StringValidator {
    /// No `/` and no `\`: a file name, not a path (dbfilename).
    FileName,
    /// As `FileName`, and not empty (appendfilename since 7.0, dbfilename since Valkey 8.0).
    NonEmptyFileName,
    DirName,
    ProcTitleTemplate,
    AnnouncedHostname,
    AnnouncedNodename,
    IpV4,
    IpV6,
    Ip,
    IpOrHostname,
    ClusterConfigFile,
    AnnouncedIp,
    DbHashSeed,
    PreloadFile,
    EmptyOrNotBlank,
    /// A decimal number above 0 and below 1. Modules have no type for fractions, so they register them as text.
    Probability,
    /// A decimal number that is not negative.
    NonNegativeDecimal,
}

/// Directive-specific grammars. The fields describe how they differ between versions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case", rename_all_fields = "kebab-case", deny_unknown_fields)]
pub enum SpecialSyntax {
    /// Addresses, separated by spaces (`bind`, `rdma-bind`).
    Bind {
        /// The minimum number of addresses on a line: 1 on 6.x.
        min_addresses: u8,
        /// The maximum number of addresses on a line.
        max_addresses: u8,
        /// Whether `-` marks an optional address and `*` means all: since 6.2.
        optional_prefix: bool,
    },
    /// Class, hard limit, soft limit, seconds.
    ClientOutputBufferLimit {
        /// Whether a line can have several classes and numbers are checked: since 7.0. Before that, a line has one
        /// class, and garbage is read as 0.
        strict: bool,
    },
    /// An existing directory.
    Dir,
    /// A file with more directives.
    Include {
        /// Whether file patterns are allowed, even without a match: since 7.0.
        glob: bool,
    },
    /// Numbers from 0 to 100.
    LatencyTrackingInfoPercentiles,
    /// A path and arguments.
    Loadmodule,
    /// One letter per event class.
    NotifyKeyspaceEvents {
        /// The letters that `A` expands to, in the order in which they are printed.
        all: &'static str,
        /// The letters that `A` does not include, in the order in which they are printed after the others.
        others: &'static str,
    },
    /// Scores of a primary, a replica and a background child.
    OomScoreAdjValues { min: i16, max: i16 },
    /// A host and a port, or `no one`.
    Replicaof {
        /// Whether the port must be a number up to 65535: since 6.0.9.
        port_checked: bool,
    },
    /// A command and its new name; an empty one removes the command.
    RenameCommand,
    /// Seconds and changes, in pairs.
    Save {
        /// Whether a line can have several pairs and mistakes are errors: since 7.0. Before that, a line without
        /// exactly one pair counts as empty.
        strict: bool,
    },
    /// See [`super::sentinel`].
    Sentinel,
    /// An ACL user and its rules.
    User,
    /// A number of bytes without bounds, where garbage is read as 0 (`client-query-buffer-limit` before 6.2.1).
    UncheckedMemory,
    /// An octal number up to 777, where garbage is read as 0 (`unixsocketperm` on 6.x).
    UncheckedOctal,
    /// `CONFIG SET` accepts it, but files cannot have it (`watchdog-period` on 6.x).
    NotInFiles,
}

/// How `CONFIG GET` shows a directive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ConfigGetVisibility {
    /// Under `CONFIG GET *`.
    #[default]
    Listed,
    /// Under `CONFIG GET *` by its aliases only (`slaveof` on 6.x).
    ByAlias,
    /// Only when requested by its exact name.
    ByExactName,
    /// Never: it only exists in files.
    Never,
    /// Only in special builds.
    SpecialBuilds,
}

/// What a second line with the same directive does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RepeatBehavior {
    #[default]
    LastWins,
    /// Each line adds to the previous ones.
    Accumulate,
    /// The first line clears the built-in defaults, later ones add (`save`).
    AccumulateAfterClearing,
    /// Each line sets the classes that it names (`client-output-buffer-limit`).
    MergePerClass,
}

/// What a build without the needed feature does with a directive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MissingFeatureBehavior {
    /// The server does not recognize the directive, and refuses to start.
    #[default]
    Unknown,
    /// The server accepts the directive and `CONFIG GET` returns it, but it has no effect.
    NoEffect,
    /// The server accepts the directive and `CONFIG GET` returns it, but enabling it (`activedefrag yes`) is an error.
    OffOnly,
}

/// Who controls the value of a directive on a running fleet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SettingOwner {
    /// Set by the operator, in a `config` table of the spec.
    #[default]
    Operator,
    /// Derived by cachewright from the topology, the hosts and the users.
    Ours,
    /// The server rewrites it itself (`replicaof`).
    Server,
}

/// The section of redis.conf that a directive belongs to, in the order of a rendered file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DirectiveGroup {
    Includes,
    Modules,
    Network,
    Tls,
    General,
    Snapshotting,
    Replication,
    KeysTracking,
    Security,
    Clients,
    MemoryManagement,
    LazyFreeing,
    ThreadedIo,
    KernelOom,
    AppendOnlyMode,
    Shutdown,
    Scripting,
    Cluster,
    ClusterAnnounce,
    SlowLog,
    LatencyMonitor,
    LatencyTracking,
    EventNotification,
    #[default]
    AdvancedConfig,
    ActiveDefragmentation,
    CpuAffinity,
    Debugging,
}
