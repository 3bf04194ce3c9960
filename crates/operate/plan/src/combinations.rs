//! Which kinds of change can share a run. Any two can, unless [`TWO_RUNS`] lists them.
//!
//! If a rare combination needs code of its own, add a row instead. No row may depend on which server is the primary:
//! `diff` does not know that, and must refuse the same edits as `apply`.

use std::fmt;

use self::ChangeKind::{
    Engine, NewServers, PeerLogins, RemovedSentinels, RemovedServers, Takeover, Tls, Version,
};
use super::group::{Group, Member, Status};
use super::step::Blocker;
use super::work::RestartReason;
use super::{Planner, Unpredictable};

/// The pairs that one replicated deployment or cluster cannot get in one run, each in the order that we suggest.
/// docs/apply.md has the same table.
const TWO_RUNS: [(ChangeKind, ChangeKind); 8] = [
    // The switch changes all servers at once, and stops all sentinels. It needs the units of the spec.
    (RemovedSentinels, Tls),
    (Engine, Tls),
    (Takeover, Tls),
    // The order of the switch depends on the version.
    (Version, Tls),
    // Only a replica that restarts on the other engine has its keys compared with its primary's.
    (NewServers, Engine),
    // A server that leaves gets no changes, but must replicate to and from those that take over.
    (PeerLogins, RemovedServers),
    (Tls, RemovedServers),
    (Engine, RemovedServers),
];

/// The kinds of change that [`TWO_RUNS`] has rules for. The text continues "the spec …".
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::Display)]
pub(crate) enum ChangeKind {
    #[strum(to_string = "changes a login that the servers or sentinels use among themselves")]
    PeerLogins,
    #[strum(to_string = "changes TLS between the servers")]
    Tls,
    #[strum(to_string = "changes the version")]
    Version,
    #[strum(to_string = "switches between Redis and Valkey")]
    Engine,
    #[strum(
        to_string = "moves servers or sentinels to new systemd units (as for a takeover, a new name or a new `port`)"
    )]
    Takeover,
    #[strum(to_string = "adds or moves servers")]
    NewServers,
    /// Only those that still run count, so a dead host can be replaced in any run.
    #[strum(to_string = "removes or moves servers")]
    RemovedServers,
    #[strum(to_string = "removes or moves sentinels")]
    RemovedSentinels,
}

/// Two kinds of change that need a run each, in the order that we suggest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TwoRuns {
    pub(crate) first: ChangeKind,
    pub(crate) second: ChangeKind,
    /// A standalone server with TLS gets TLS between servers with its first replica, so putting off only its `tls`
    /// settings would not split the edit.
    adds_first_replica: bool,
}

impl fmt::Display for TwoRuns {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let TwoRuns { first, second, adds_first_replica } = self;
        let keys = second.spec_keys();
        write!(
            f,
            "the spec {first}, and also {second}, which takes two runs. First apply this spec with the previous {keys}. \
             Then apply the rest of the edit"
        )?;
        if *second == RemovedServers {
            f.write_str(". Servers that are down can leave in the first run")?;
        }
        if *adds_first_replica {
            f.write_str(". The server must stay standalone in the first run")?;
        }
        if *first == PeerLogins {
            f.write_str(". If the hosts that leave must not see the new password, swap the two edits")?;
        }
        Ok(())
    }
}

impl ChangeKind {
    /// The part of the spec that makes this kind of change.
    fn spec_keys(self) -> &'static str {
        match self {
            PeerLogins => "logins",
            Tls => "`tls` settings",
            Version => "version",
            Engine => "engine and version",
            Takeover => "names",
            NewServers | RemovedServers | RemovedSentinels => {
                "list of servers (their number, hosts and ports)"
            }
        }
    }

    /// Whether the run makes this kind of change to a server of `group`.
    fn affects_server(self, group: &Group, member: &Member) -> bool {
        let work = &member.work;
        if !member.is_declared {
            // Someone else's server only matters if its keys are needed.
            // In a cut-over, the servers have them already, and the old primary need not log in to any of them.
            let gives_keys =
                member.is_running() && group.needs_keys_of(member) && group.cut_over_pair().is_none();
            let leaves = member.is_leaving() || gives_keys;
            return leaves && (self == RemovedServers || work.kinds.contains(&self));
        }
        match self {
            _ if work.kinds.contains(&self) => true,
            Tls => work.tls_switch.is_some(),
            NewServers => is_added(group, member),
            _ => work.restart.iter().any(|reason| reason.kind() == Some(self)),
        }
    }

    fn affects_sentinel(self, sentinel: &Member) -> bool {
        match self {
            RemovedSentinels => sentinel.is_leaving(),
            Takeover => sentinel.work.restart.iter().any(|reason| reason.kind() == Some(Takeover)),
            _ => false,
        }
    }
}

impl RestartReason {
    pub(crate) fn kind(&self) -> Option<ChangeKind> {
        match self {
            RestartReason::Version { from, to } if from.engine != to.engine => Some(Engine),
            RestartReason::Version { .. } => Some(Version),
            RestartReason::Takeover(_) => Some(Takeover),
            _ => None,
        }
    }
}

/// A stopped server also looks new if the spec gives it another unit and directory, but its host still has the old unit.
fn is_added(group: &Group, member: &Member) -> bool {
    let mut old_units = group.members.iter().filter(|other| !other.is_declared && other.has_unit);
    member.is_new
        && member.work.needs_install
        && !member.is_migrating
        && !old_units.any(|old| old.host == member.host && old.status == Status::Stopped)
}

impl Planner<'_> {
    /// Names only the first pair that applies, because its two edits often separate the other pairs too.
    pub(super) fn refuse_combinations(&mut self) -> Result<(), Unpredictable> {
        if !self.group().has_roles() {
            return Ok(());
        }
        let pair = TWO_RUNS.into_iter().find(|&(first, second)| self.makes(first) && self.makes(second));
        let Some((first, second)) = pair else { return Ok(()) };
        let nodes = self.names(|member| second.affects_server(self.group(), member));
        let old_servers = self.names(|member| !is_added(self.group(), member)).len();
        let adds_first_replica = second == Tls && old_servers == 1 && self.makes(NewServers);
        Err(self.block_all(nodes, Blocker::TwoRuns(TwoRuns { first, second, adds_first_replica })))
    }

    fn makes(&self, kind: ChangeKind) -> bool {
        self.group().members.iter().any(|member| kind.affects_server(self.group(), member))
            || self.sentinels().any(|sentinel| kind.affects_sentinel(sentinel))
    }
}
