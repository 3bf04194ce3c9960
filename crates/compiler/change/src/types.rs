//! A difference between the spec and a server: what differs, how, and how to fix it.
//!
//! [`Change`] is the main type, and the others are its parts. When two inputs are compared instead, the old one takes
//! the place of the server (`live`), and the new one that of the spec (`wanted`).

use std::fmt;

use cachewright_diagnostic::{Help, Span, Syntax};
use cachewright_model::NodeKind;
use cachewright_model::peers::Address;
use cachewright_model::spec::SecretRef;
use cachewright_model::users::AccessDifference;
use cachewright_servers::text::acl::AclRule;
use cachewright_servers::value::Value;

use super::severity::Severity;
use super::state::State;

/// What a difference is about. Reports are in this order.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Subject {
    /// Whether there is a server at all.
    Server,
    /// The deployment cannot be changed, only created anew.
    Replacement,
    /// The engine or the version of the server.
    Version,
    /// Whether it serves clients.
    State,
    /// Whether it is a primary or a replica, and whether its link is up.
    Role,
    /// The cluster: whether a node is in it, and in its shard.
    Cluster,
    /// Slots of a cluster, as ranges.
    Slots(String),
    /// A node of the cluster that is not in the spec, by its address.
    UnknownNode(String),
    /// Everything that a sentinel monitors. Like `AllSettings` and `AllUsers`, it is only used to report that this
    /// could not be read.
    #[strum(serialize = "watch")]
    AllWatches,
    /// The primary that a sentinel monitors under a name. `part` is the option or peer that differs, or `None` for the
    /// whole entry.
    Watch {
        primary: String,
        part: Option<String>,
    },
    /// The certificate that it uses.
    Certificate,
    /// The backups of its deployment.
    Backup,
    Topology,
    #[strum(serialize = "setting")]
    AllSettings,
    Setting(String),
    /// A module, by the name of its file.
    Module(String),
    #[strum(serialize = "user")]
    AllUsers,
    /// An ACL user.
    User(String),
    /// The passwords of an ACL user.
    Password(String),
    /// The default of a setting, which differs between versions.
    Default(String),
    /// A part of the container, unit or managed cache, such as its memory limit.
    Runtime(&'static str),
    /// A key of a manifest, a unit or a chart's values that no reader interprets, by its dotted path.
    Key(String),
    /// A fact in a facts file, by its dotted path. Only `diff` reports these.
    Fact(String),
    Data,
    /// A keyspace. Only `diff` reports these.
    Keyspace(String),
    /// A file that the server does not read itself.
    File(String),
    /// Its rendered files. Only `diff` reports these.
    Files,
}

impl Subject {
    /// Whether the current roles still survive the failure that the spec declares.
    pub const SURVIVES: Subject = Subject::Runtime("survives");

    pub fn watch(primary: &str, part: Option<&str>) -> Self {
        Subject::Watch { primary: primary.to_owned(), part: part.map(str::to_owned) }
    }

    pub fn kind(&self) -> &'static str {
        self.into()
    }

    /// The name of the setting, user, file and so on. `None` if there is only one subject of this kind.
    pub fn name(&self) -> Option<&str> {
        match self {
            Subject::Server
            | Subject::Replacement
            | Subject::Topology
            | Subject::Data
            | Subject::Version
            | Subject::State
            | Subject::Role
            | Subject::Cluster
            | Subject::Certificate
            | Subject::Backup
            | Subject::AllWatches
            | Subject::AllSettings
            | Subject::AllUsers
            | Subject::Files => None,
            Subject::Runtime(name) => Some(name),
            Subject::Default(name)
            | Subject::File(name)
            | Subject::Keyspace(name)
            | Subject::Module(name)
            | Subject::Password(name)
            | Subject::Slots(name)
            | Subject::UnknownNode(name)
            | Subject::Watch { primary: name, .. }
            | Subject::Setting(name)
            | Subject::Key(name)
            | Subject::Fact(name)
            | Subject::User(name) => Some(name),
        }
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Subject::AllWatches => f.write_str("all watched primaries"),
            Subject::AllSettings => f.write_str("all settings"),
            Subject::AllUsers => f.write_str("all users"),
            Subject::Setting(name) | Subject::File(name) | Subject::Key(name) => f.write_str(name),
            Subject::Fact(name) => write!(f, "fact {name}"),
            Subject::Runtime(name) => f.write_str(name),
            Subject::Default(name) => write!(f, "default {name}"),
            Subject::Keyspace(name) => write!(f, "keyspace {name}"),
            Subject::Module(name) => write!(f, "module {name}"),
            Subject::Slots(slots) => write!(f, "slots {slots}"),
            Subject::UnknownNode(address) => write!(f, "node at {address}"),
            Subject::Watch { primary, part: None } => write!(f, "watch {primary}"),
            Subject::Watch { primary, part: Some(part) } => write!(f, "watch {primary} {part}"),
            Subject::User(name) => write!(f, "user {name}"),
            Subject::Password(name) => write!(f, "password of {name}"),
            Subject::Server
            | Subject::Replacement
            | Subject::Topology
            | Subject::Data
            | Subject::Version
            | Subject::State
            | Subject::Role
            | Subject::Cluster
            | Subject::Certificate
            | Subject::Backup
            | Subject::Files => f.write_str(self.kind()),
        }
    }
}

/// The kind of a difference.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum ChangeClass {
    /// The spec has a different value.
    Changed,
    /// The spec does not set it, and it is not the server's default.
    NotInSpec,
    /// An expected change, such as a failover or a limit of the machine. It is drift only with `--deny expected`.
    Expected,
    /// It could not be read or compared.
    Unreadable,
    /// It is not compared, although nothing has failed: no server shows it, or this machine lacks the secret.
    Skipped,
}

impl ChangeClass {
    pub const ALL: [ChangeClass; 5] = [
        ChangeClass::Changed,
        ChangeClass::NotInSpec,
        ChangeClass::Expected,
        ChangeClass::Unreadable,
        ChangeClass::Skipped,
    ];

    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Whether both values are known.
    pub const fn is_compared(self) -> bool {
        !matches!(self, ChangeClass::Unreadable | ChangeClass::Skipped)
    }

    /// Whether it always counts as drift.
    pub const fn is_drift(self) -> bool {
        matches!(self, ChangeClass::Changed | ChangeClass::NotInSpec)
    }

    /// Whether it counts as drift. With `deny_expected`, expected changes do too.
    pub const fn counts_as_drift(self, deny_expected: bool) -> bool {
        self.is_drift() || (deny_expected && matches!(self, ChangeClass::Expected))
    }
}

/// One side of a difference, as reports show it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ComparedValue {
    /// A description, such as `accepts writes`, or a name. Risks and costs are never decided on it.
    Text(String),
    /// The value of each line of a setting, and how they are printed.
    Setting {
        lines: Vec<Value>,
        text: String,
    },
    /// The rules of a user without its passwords, and how they are printed.
    Rules {
        rules: Vec<AclRule>,
        text: String,
    },
    /// A secret, which is never shown.
    Secret,
    /// A secret of a spec that is compared with another spec.
    Reference(SecretRef),
    /// The role of a server that replicates from no other.
    Primary,
    /// The role of a running server that replicates from this address.
    Replica {
        primary: Address,
        is_link_down: bool,
    },
    /// The state of a server that answers writes with this error code.
    RefusesWrites(&'static str),
    /// Anything else that a running server reports about itself or its peers.
    State(State),
    /// A setting that is not set, and whose default depends on a version that is not stated.
    NotSet,
    /// A setting or user that is not in what was read. A part of the input that could not be read may have it.
    NotSetHere,
    Absent,
    Unknown,
}

impl ComparedValue {
    /// `None` unless it is a setting with a number.
    pub fn as_number(&self) -> Option<i128> {
        match self {
            ComparedValue::Setting { lines, .. } => lines.first()?.as_number(),
            _ => None,
        }
    }

    pub fn is_secret(&self) -> bool {
        matches!(self, ComparedValue::Secret | ComparedValue::Reference(_))
    }
}

impl From<State> for ComparedValue {
    fn from(state: State) -> Self {
        ComparedValue::State(state)
    }
}

impl From<Option<String>> for ComparedValue {
    fn from(text: Option<String>) -> Self {
        text.map_or(ComparedValue::Absent, ComparedValue::Text)
    }
}

impl fmt::Display for ComparedValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ComparedValue::Text(text)
            | ComparedValue::Setting { text, .. }
            | ComparedValue::Rules { text, .. } => f.write_str(if text.is_empty() { "\"\"" } else { text }),
            ComparedValue::Secret => f.write_str("(secret)"),
            ComparedValue::Reference(reference) => write!(f, "{reference}"),
            ComparedValue::Primary => f.write_str("primary"),
            ComparedValue::Replica { primary, is_link_down } => {
                let state = if *is_link_down { ", link down" } else { "" };
                write!(f, "replica of {} {}{state}", primary.host, primary.port)
            }
            ComparedValue::RefusesWrites(code) => write!(f, "refuses writes ({code})"),
            ComparedValue::State(state) => write!(f, "{state}"),
            ComparedValue::NotSet => f.write_str("(not set)"),
            ComparedValue::NotSetHere => f.write_str("(not set here)"),
            ComparedValue::Absent => f.write_str("(none)"),
            ComparedValue::Unknown => f.write_str("(unknown)"),
        }
    }
}

/// A kind of harm that `apply` only risks if `--accept` names it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum, strum::Display)]
#[strum(serialize_all = "kebab-case")]
pub enum Risk {
    /// Keys may be evicted
    Eviction,
    /// A server is emptied, or writes may be lost
    DataLoss,
    /// Two primaries may take writes for the same keys
    SplitBrain,
    /// Clients may lose their login, permissions or connection
    Lockout,
    /// A server becomes open to more clients, or a user gains more permissions
    Exposure,
    /// Clients get errors for a while
    Downtime,
    /// The old version cannot read the data afterwards
    Irreversible,
    /// A server that is not in the spec is stopped, or leaves its cluster
    Removal,
    /// A server of another unit or another spec is taken over
    Takeover,
    /// The effect is unknown, such as for a learned setting, or for new files on a stopped server
    Unchecked,
}

impl Risk {
    /// The most harmful of some risks. What cannot be undone outweighs what ends when the change is reverted.
    pub fn worst(risks: impl IntoIterator<Item = Risk>) -> Option<Risk> {
        risks.into_iter().min_by_key(|risk| risk.rank())
    }

    /// 0 is the worst.
    pub fn rank(self) -> u8 {
        match self {
            Risk::DataLoss | Risk::SplitBrain => 0,
            Risk::Irreversible => 1,
            Risk::Exposure => 2,
            Risk::Eviction => 3,
            Risk::Removal => 4,
            Risk::Lockout => 5,
            Risk::Downtime => 6,
            Risk::Takeover => 7,
            Risk::Unchecked => 8,
        }
    }
}

/// What can go wrong with a change. It is the same on every platform, and whether the change is made by a command or
/// by a restart.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hazard {
    /// The worst first. Empty if the order of `apply`'s steps prevents the harm, or if there is little.
    pub risks: Vec<Risk>,
    /// What can happen, and what to check first.
    pub warning: String,
    /// The user whose clients may be disconnected.
    pub user: Option<String>,
}

impl Hazard {
    pub fn new(risks: impl IntoIterator<Item = Risk>, warning: impl Into<String>) -> Self {
        Hazard { risks: risks.into_iter().collect(), warning: warning.into(), user: None }
    }

    /// The worst of its risks.
    pub fn risk(&self) -> Option<Risk> {
        self.risks.first().copied()
    }

    /// The risks and the warnings of both.
    #[must_use]
    pub fn and(mut self, other: Hazard) -> Self {
        self.risks.extend(other.risks);
        self.risks.sort_by_key(|risk| (risk.rank(), *risk));
        self.risks.dedup();
        Hazard {
            warning: format!("{}. Also, {}", self.warning, other.warning),
            user: self.user.or(other.user),
            ..self
        }
    }

    #[must_use]
    pub fn for_user(self, name: &str) -> Self {
        Hazard { user: Some(name.to_owned()), ..self }
    }
}

/// How to fix a difference. If the change has a [`Hazard`], that must be checked first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Commands for the running server, in this order.
    Commands(Vec<ServerCommand>),
    /// A restart with the rendered file.
    Restart,
    /// Instructions for a person.
    Manual(String),
    /// A line for a shell that runs another command of cachewright, and what it is for.
    Run { purpose: String, command: String },
    /// How a managed service makes the change once it is asked to, such as `in place`.
    ByService(String),
    /// A suggested edit of the input file, and the syntax in which to print it.
    Edit(Help, Syntax),
}

/// What it takes to make a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub(crate) enum Cost {
    Live,
    Restart,
    /// The server keeps running, and uses the new file when it next starts.
    NextStart,
    ByHand,
}

impl Cost {
    pub(crate) fn name(self) -> &'static str {
        self.into()
    }
}

impl Action {
    /// One command without a password.
    pub(super) fn command<const N: usize>(words: [&str; N]) -> Self {
        Action::Commands(vec![ServerCommand::new(words)])
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ServerCommand {
    /// The command name and arguments, unquoted.
    pub args: Vec<String>,
    /// A password, which is the last argument.
    pub password: Option<PasswordArgument>,
    /// Passwords that this command removes and later commands add again. It must not run unless all of these secrets
    /// are available.
    pub required_secrets: Vec<SecretRef>,
    /// Whether to send the command without `AUTH`, which the server would reject because it has no password yet.
    pub skip_auth: bool,
    /// Whether it lacks a secret that is written in someone's file. Pasting it would fail, or remove a password.
    pub is_incomplete: bool,
}

/// An argument with a password that is looked up when the command runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PasswordArgument {
    /// Precedes the password: `>` or `#` in ACL rules, otherwise empty.
    pub prefix: &'static str,
    pub reference: SecretRef,
}

impl ServerCommand {
    pub fn new<'w>(words: impl IntoIterator<Item = &'w str>) -> Self {
        ServerCommand { args: words.into_iter().map(str::to_owned).collect(), ..ServerCommand::default() }
    }

    /// Whether it starts with these words.
    pub fn is(&self, words: &[&str]) -> bool {
        self.args.get(..words.len()).is_some_and(|start| start == words)
    }

    /// The command without its arguments: `CONFIG SET`.
    pub fn name(&self) -> String {
        let length = match self.args.first().map(String::as_str) {
            Some("SENTINEL") if self.args.get(1).is_some_and(|word| word == "CONFIG") => 3,
            Some("ACL" | "CONFIG" | "SENTINEL" | "CLIENT" | "CLUSTER") => 2,
            _ => 1,
        };
        self.args.iter().take(length).map(String::as_str).collect::<Vec<_>>().join(" ")
    }

    /// Adds a password as the last argument.
    #[must_use]
    pub fn password(self, prefix: &'static str, reference: &SecretRef) -> Self {
        ServerCommand { password: Some(PasswordArgument { prefix, reference: reference.clone() }), ..self }
    }
}

/// A difference between the spec and a running server, or between two specs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    pub subject: Subject,
    pub class: ChangeClass,
    /// The value in the spec, or the default.
    pub wanted: ComparedValue,
    /// The value on the server.
    pub live: ComparedValue,
    /// How to fix it, or `None` if there is nothing to do.
    pub action: Option<Action>,
    pub hazard: Option<Hazard>,
    /// Where the spec sets the wanted value.
    pub span: Option<Span>,
    /// Where the old input sets the old value. Only a comparison of files without a spec has it.
    pub old_span: Option<Span>,
    pub note: Option<String>,
    /// What it does to the service. Only the differences of running servers have one other than [`Severity::Other`].
    pub severity: Severity,
    /// What changes for the clients of a user that both sides have.
    pub access: Option<Box<AccessDifference>>,
}

impl Change {
    pub fn new(subject: Subject, class: ChangeClass, wanted: ComparedValue, live: ComparedValue) -> Self {
        Change {
            subject,
            class,
            wanted,
            live,
            action: None,
            hazard: None,
            span: None,
            old_span: None,
            note: None,
            severity: Severity::Other,
            access: None,
        }
    }

    pub fn needs_restart(&self) -> bool {
        self.action == Some(Action::Restart)
    }

    /// `None` if there is nothing to do, or if servers are added, removed or replaced as a whole.
    pub(crate) fn cost(&self) -> Option<Cost> {
        match (&self.subject, &self.action) {
            (Subject::File(_), None) => Some(Cost::NextStart),
            (Subject::Keyspace(_), None) if self.hazard.is_some() => Some(Cost::ByHand),
            (Subject::Replacement, _) | (_, None) => None,
            (_, Some(Action::Commands(_))) => Some(Cost::Live),
            (_, Some(Action::Restart)) => Some(Cost::Restart),
            (_, Some(Action::Manual(_) | Action::Run { .. } | Action::ByService(_) | Action::Edit(..))) => {
                Some(Cost::ByHand)
            }
        }
    }

    pub fn is_setting(&self, name: &str) -> bool {
        matches!(&self.subject, Subject::Setting(own) if own == name)
    }

    /// Whether `apply` needs `--accept` with this risk for it.
    pub fn has_risk(&self, risk: Risk) -> bool {
        self.hazard.as_ref().is_some_and(|hazard| hazard.risks.contains(&risk))
    }

    /// The worst kind of harm that `apply` needs `--accept` for.
    pub fn risk(&self) -> Option<Risk> {
        self.hazard.as_ref()?.risk()
    }

    /// Something that could not be read or compared, and why.
    pub fn unreadable(subject: Subject, reason: impl Into<String>) -> Self {
        Change::new(subject, ChangeClass::Unreadable, ComparedValue::Unknown, ComparedValue::Unknown)
            .note(reason)
    }

    /// A setting that no server shows.
    pub fn never_reported(subject: Subject, kind: NodeKind) -> Self {
        let reason = match kind {
            NodeKind::Server => "servers do not show this",
            NodeKind::Sentinel => "sentinels do not show this",
            NodeKind::Memcached => "memcached does not show this",
        };
        Change { class: ChangeClass::Skipped, ..Change::unreadable(subject, reason) }
    }

    /// A secret that the server shows, and that this machine does not have.
    pub(crate) fn missing_secret(subject: Subject, reason: String) -> Self {
        Change {
            class: ChangeClass::Skipped,
            live: ComparedValue::Secret,
            ..Change::unreadable(subject, reason)
        }
    }

    /// Whether it was not compared, but could be on another machine or with another login. Of the skipped changes,
    /// that holds only for those from `missing_secret`, which have a secret as their `live` value.
    pub fn is_unchecked(&self) -> bool {
        self.class == ChangeClass::Unreadable || (self.class == ChangeClass::Skipped && self.live.is_secret())
    }

    #[must_use]
    pub fn action(mut self, action: Action) -> Self {
        self.action = Some(action);
        self
    }

    #[must_use]
    pub fn risky(mut self, hazard: Hazard) -> Self {
        self.hazard = Some(hazard);
        self
    }

    #[must_use]
    pub fn with_span(mut self, span: Option<Span>) -> Self {
        self.span = span;
        self
    }

    #[must_use]
    pub fn note(mut self, note: impl Into<String>) -> Self {
        self.note = Some(note.into());
        self
    }
}
