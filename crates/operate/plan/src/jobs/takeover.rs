//! Handles what systemd units that cachewright did not render have left on a host: their claim to a node's port, and
//! their data. Also names the servers that belong to another spec.

use std::collections::BTreeMap;

use cachewright_change::Risk;

use crate::group::{Group, GroupKind, Member, Status};
use crate::step::{Blocker, Operation, OtherServers, Step, Warning};
use crate::{Planner, Unpredictable};

/// Another systemd unit that wants the port or the snapshot of a node, and whose server has no role that the node must
/// take over. Each variant holds the unit's name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Rival {
    /// The node has replaced this unit, but the unit was enabled again.
    Enabled(String),
    /// The unit was stopped when the node was added, so it was not found through a running process.
    Stopped(String),
    /// An unconfigured sentinel, as an OS package starts it.
    IdleSentinel(String),
    /// A server that listens on loopback, but not at the node's address, as an OS package starts it.
    OnLoopback(String),
    /// A server on another port with the same snapshot file, as a package has beside a node that only uses TLS.
    SameSnapshot(String),
}

impl Rival {
    pub(crate) fn unit(&self) -> &str {
        match self {
            Rival::Enabled(unit)
            | Rival::Stopped(unit)
            | Rival::IdleSentinel(unit)
            | Rival::OnLoopback(unit)
            | Rival::SameSnapshot(unit) => unit,
        }
    }
}

/// Makes the steps of a group need `--accept takeover` if another spec has some of its servers, or of its sentinels.
/// `first` is the first of those steps. Servers that it does not name count too, because they share their keys and roles.
pub fn add_risk_of_other_specs(groups: &[Group], first: &mut Step) {
    let Some(own) = groups.iter().find(|group| group.name == first.group) else { return };
    let sentinels = groups.iter().filter(|set| own.sentinel_group.as_ref() == Some(&set.name));
    for group in [own].into_iter().chain(sentinels) {
        let mut by_spec: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for member in group.members.iter() {
            if let Some(spec) = &member.other_spec {
                by_spec.entry(spec).or_default().push(&member.name);
            }
        }
        for (spec, nodes) in by_spec {
            let reason = format!(
                "the spec `{spec}` owns the port or the files of `{}` on {}. Unless this spec replaces `{spec}`, \
                 correct the addresses of its hosts",
                group.name,
                nodes.join(", ")
            );
            first.risks([Warning::new(Risk::Takeover, reason)]);
        }
    }
}

impl Planner<'_> {
    /// Disables the rivals. This comes after the files are installed: an old unit is only kept from starting while the
    /// node's unit exists.
    pub(crate) fn retire_rivals(&mut self) {
        for member in self.members(|member| member.is_selected && !member.work.rivals.is_empty()) {
            for rival in member.work.rivals {
                let unit = rival.unit();
                let step = self.add([&member.name], Operation::Retire(unit.to_owned()));
                // An `Enabled` unit was taken over earlier, so disabling it again is no new risk.
                if !matches!(rival, Rival::Enabled(_)) {
                    step.risks([Warning::new(Risk::Takeover, format!("{unit} is stopped and disabled"))]);
                }
                if matches!(rival, Rival::SameSnapshot(_)) {
                    let reason = format!(
                        "{unit} has the same snapshot file, so it would serve and overwrite the keys of this server. \
                         If it is more than the default server that the OS package started, change `data-dir` instead"
                    );
                    step.risks([Warning::new(Risk::Unchecked, reason)]);
                }
                if matches!(rival, Rival::OnLoopback(_)) {
                    let reason = format!(
                        "{unit} only listens on loopback, so its keys and clients are unknown. If it is only the \
                         default server that the OS package started, it has neither"
                    );
                    step.risks([Warning::new(Risk::Unchecked, reason)]);
                }
            }
        }
    }

    /// Blocks the start of a server that has data files of unknown origin. As a replica, it would drop that data. As a
    /// primary, it would make the others copy it.
    pub(crate) fn refuse_unknown_data(&mut self) -> Result<(), Unpredictable> {
        if !matches!(self.group().kind, GroupKind::Replicated { .. }) || self.group().declared().count() < 2 {
            return Ok(());
        }
        let others = if self.group().running().any(Member::is_primary) {
            OtherServers::HavePrimary
        } else if self.group().running().any(|member| member.data.has_keys) {
            OtherServers::ReplicasWithKeys
        } else {
            OtherServers::Empty
        };
        let mut outcome = Ok(());
        for member in self.members(|member| member.is_selected && member.status == Status::Stopped) {
            if member.data.lacks_role {
                let files = member.data.files;
                let blocker = if files.include_other_servers() {
                    Blocker::UndeclaredSharing(files.dir)
                } else {
                    Blocker::UnknownData { files, others }
                };
                outcome = Err(self.block(&member.name, blocker));
            }
        }
        outcome
    }
}
