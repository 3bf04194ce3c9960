//! Sorts the differences of one node into live updates, reasons for a restart, and blockers. It adds no step: the jobs do
//! that, with the whole group in view.

mod access;
mod leaving;
mod tls;
mod update;

use std::collections::BTreeMap;

use cachewright_change::compatibility::{DataFormat, can_share_cluster};
use cachewright_change::memcached::Items;
use cachewright_change::risks::no_way_back;
use cachewright_change::tls_move::{Direction, TlsMove};
use cachewright_change::{Action, Change, ChangeClass, REPLICATION_LOGIN, Risk, Subject, apply_rank, users};
use cachewright_model::{AnyNode, Model, NodeKind};
use cachewright_servers::catalog::Release;
use cachewright_servers::names::{
    CLUSTER_ANNOUNCE_BUS_PORT, CLUSTER_ENABLED, DIR, MAXCLIENTS, REPLICA_PRIORITY, REQUIREPASS, TLS_CLUSTER,
    TLS_REPLICATION,
};

use self::access::{is_default_login, is_internal_user, removed_replication_user};
pub(crate) use self::leaving::changes_peer_login;
use self::tls::is_used_between_nodes;
pub use self::update::Update;
use crate::SecretChange;
use crate::combinations::ChangeKind;
use crate::jobs::migration::MIGRATION_SETTINGS;
use crate::jobs::takeover::Rival;
use crate::step::{Blocker, Warning};

/// What a node needs in order to match the spec.
#[derive(Debug, Clone, Default)]
pub struct Work {
    pub needs_install: bool,
    pub secrets: Vec<SecretChange>,
    pub updates: Vec<Update>,
    /// Why it must restart. Empty if it need not.
    pub restart: Vec<RestartReason>,
    pub restart_risks: Vec<Warning>,
    pub blockers: Vec<Blocker>,
    /// The data directory that it must keep, if the spec has another one.
    pub(crate) dir_to_keep: Option<String>,
    /// For a server that is not in the spec: why the servers of the spec could not get its keys.
    pub copy_blocker: Option<Blocker>,
    /// The kinds of change that no other field shows. For a server that is not in the spec: how the spec differs from it.
    pub(crate) kinds: Vec<ChangeKind>,
    pub removal_risks: Vec<Warning>,
    /// For a server that is not in the spec: the risks for its clients if a server of the spec takes over, by the name
    /// of that server.
    pub handover_risks: BTreeMap<String, Vec<Warning>>,
    /// Other systemd units that want its port, and must be disabled.
    pub rivals: Vec<Rival>,
    /// Whether its restart changes its engine while it has replicas or is one; see [`crate::jobs::migration`].
    pub migrates: bool,
    /// What its restart does to the items of a memcached.
    pub items: Items,
    /// Set if some of its updates must be made on all servers at once; see [`crate::jobs::tls`].
    pub tls_switch: Option<Direction>,
}

/// Why a server must restart. The text completes `restart NODE for …`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RestartReason {
    #[error("{0}")]
    Changed(Subject),
    #[error("{from} → {to}")]
    Version { from: Release, to: Release },
    /// The process was started with another binary, user or options than the spec has, as the stamp of its unit shows.
    #[error("a changed binary, system user or startup option")]
    Startup,
    /// The file that it was started from has been deleted or replaced, as by a security update.
    #[error("its updated binary")]
    Program,
    /// `apply --restart`, in this run or in an interrupted one.
    #[error("`--restart`")]
    Requested,
    /// Only a restart moves the cluster bus to its new port, and replaces the links that were open before a switch.
    #[error("new connections to the other cluster nodes")]
    Links,
    /// The working file of a sentinel lacks a password of the spec. `SENTINEL REMOVE` also drops passwords from it.
    #[error("a changed or missing password")]
    Secrets,
    /// Holds the unit that runs it now.
    #[error("the takeover from {0}")]
    Takeover(String),
}

/// The facts about a node that its list of changes does not show.
#[derive(Debug, Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(crate) struct Circumstances {
    /// Reasons for a restart, such as another version or unit.
    pub(crate) restart: Vec<RestartReason>,
    /// Whether its process may open too few files for the `maxclients` of the spec.
    pub(crate) lacks_open_files: bool,
    /// Whether the default user already accepts the `requirepass` of the spec.
    pub(crate) accepts_requirepass: bool,
    /// Whether it has data files, or gets them from other servers.
    pub(crate) loads_data: bool,
    /// Whether it runs with the settings of a migration.
    pub(crate) is_migrating: bool,
    pub(crate) tls_move: Option<TlsMove>,
}

impl Work {
    /// What `node` needs in order to get rid of `changes`, its differences from the spec.
    ///
    /// 1. Each change becomes a live update, a reason for a restart, or a blocker.
    /// 2. The updates of a TLS move get their order.
    /// 3. The reasons for a restart that no change shows are added, such as another version.
    /// 4. If the node restarts, the updates that cannot be made before that are left to the restart.
    pub(crate) fn new(
        model: &Model,
        node: &AnyNode<'_>,
        changes: &[Change],
        circumstances: Circumstances,
    ) -> Self {
        let mut work = Work::default();
        // `items` only matters for memcached. A unit that cachewright did not render does not stop it in a way that
        // saves its items.
        let is_taken_over =
            circumstances.restart.iter().any(|reason| matches!(reason, RestartReason::Takeover(_)));
        let items = if is_taken_over { Items::Lost } else { Items::after_restart(node, changes) };

        let mut changes: Vec<&Change> = changes.iter().collect();
        changes.sort_by_key(|change| apply_rank(change));
        for change in &changes {
            work.add(model, node, change, &circumstances);
        }
        if let Some(user) = removed_replication_user(&changes)
            && let Some(update) = work.updates.iter_mut().find(|update| update.subject == user)
        {
            update.disconnects_replicas = true;
        }
        if let Some(tls_move) = &circumstances.tls_move {
            work.order_tls_move(node, tls_move, &circumstances.restart);
        }

        for reason in circumstances.restart {
            // A new version may read the same ACL rules in another way. `changes` does not show that, because the
            // running server reports its users as the old version reads them.
            if let RestartReason::Version { from, to } = reason {
                work.restart_risks.extend(users::upgrade_changes(node, [from, to]).iter().flat_map(warnings));
            }
            work.add_restart(node, reason, circumstances.loads_data);
        }

        if !work.restart.is_empty() {
            work.defer_to_restart();
            work.items = items;
            let discards = items.hazard().map(|hazard| Warning::new(Risk::Eviction, hazard.warning));
            work.restart_risks.extend(discards);
        }
        work
    }

    /// Turns one change into a live update, a reason for a restart, or a blocker.
    fn add(&mut self, model: &Model, node: &AnyNode<'_>, change: &Change, circumstances: &Circumstances) {
        let subject = &change.subject;
        let setting = setting_name(subject);
        // An expected difference, such as a `maxclients` that the server has lowered, needs no work. The exception is a
        // process with too few open files, which a restart fixes.
        if change.class == ChangeClass::Expected && !circumstances.lacks_open_files {
            return;
        }
        // These settings differ from the spec on purpose until the migration ends.
        if circumstances.is_migrating && MIGRATION_SETTINGS.contains(&setting) {
            return;
        }
        // No commands means that the change cannot be made live.
        let commands = match &change.action {
            Some(Action::Commands(commands)) => commands.clone(),
            Some(Action::Restart) => Vec::new(),
            _ => return,
        };

        // The arms that return are special cases. The others choose between a restart and a live update.
        let needs_restart = match (node.kind(), setting) {
            // The planner has steps of its own for these.
            (_, REPLICA_PRIORITY) => return,
            (NodeKind::Sentinel, _)
                if commands.iter().any(|command| command.is(&["SENTINEL", "MONITOR"])) =>
            {
                return;
            }
            (NodeKind::Server, CLUSTER_ENABLED) => return self.blockers.push(Blocker::ClusterMode),
            // There is no TLS move if the plain port changes too, and with it the unit.
            (NodeKind::Server, TLS_CLUSTER | TLS_REPLICATION)
                if circumstances.tls_move.is_none()
                    && node.deployment.nodes.len() > 1
                    && is_used_between_nodes(&node.deployment.topology, setting) =>
            {
                return self.kinds.extend([ChangeKind::Tls, ChangeKind::Takeover]);
            }
            // `keep_bus_port` sets this during a TLS switch, and only a restart moves the bus to its new port.
            (NodeKind::Server, CLUSTER_ANNOUNCE_BUS_PORT) if commands.is_empty() => {
                return self.restart.push(RestartReason::Links);
            }
            // A sentinel reports only some of its settings, and has no clients to lose. So our units restart it.
            (NodeKind::Sentinel, _) if !node.platform().has_plain_files() => true,
            // The server refuses more clients than its limit of open files allows, and only a restart raises that.
            (_, MAXCLIENTS) if circumstances.lacks_open_files => true,
            _ => commands.is_empty(),
        };
        if needs_restart {
            self.restart.push(RestartReason::Changed(subject.clone()));
            self.restart_risks.extend(unprevented_risks(model, node, change));
        } else {
            self.add_update(model, node, change, commands, circumstances);
        }
    }

    /// Adds a reason for a restart, with the blockers and risks that it brings.
    fn add_restart(&mut self, node: &AnyNode<'_>, reason: RestartReason, loads_data: bool) {
        match &reason {
            &RestartReason::Version { from, to }
                if node.deployment.in_cluster() && !can_share_cluster(from, to) =>
            {
                self.blockers.push(Blocker::MixedCluster { from, to });
            }
            &RestartReason::Version { from, to } if loads_data => self.add_upgrade(node, from, to),
            RestartReason::Takeover(unit) => {
                // The new unit has no record of the loaded certificates, which does not mean that they have changed.
                self.restart.retain(|other| !matches!(other, RestartReason::Changed(Subject::Certificate)));
                self.restart_risks
                    .push(Warning::new(Risk::Takeover, format!("{unit} is stopped and disabled")));
            }
            // Leave out these vague reasons if there is a more specific one.
            RestartReason::Startup | RestartReason::Program if !self.restart.is_empty() => return,
            _ => {}
        }
        self.restart.push(reason);
    }

    /// Checks that the release `to` can load the data of `from`, and whether the upgrade can be undone.
    fn add_upgrade(&mut self, node: &AnyNode<'_>, from: Release, to: Release) {
        let has_replicas = node.deployment.has_replicas();
        match DataFormat::between(from, to) {
            Some(DataFormat::Unreadable) => {
                return self.blockers.push(Blocker::IncompatibleData { from, to });
            }
            // A foreign format may or may not load, and only a replica can test that safely.
            Some(DataFormat::Foreign) if !has_replicas => {
                return self.blockers.push(Blocker::MigrationNeedsReplica { from, to });
            }
            _ => {}
        }
        if has_no_way_back(from, to) {
            self.restart_risks.push(Warning::new(Risk::Irreversible, no_way_back(from, to)));
        }
        self.migrates = has_replicas && from.engine != to.engine;
    }

    /// Whether `apply` must check with a new connection that one of the updates has not locked it out.
    pub fn changes_access(&self) -> bool {
        self.updates.iter().any(|update| update.affects_access)
    }

    /// Whether one of the updates affects how servers and sentinels log in to each other.
    pub(crate) fn changes_internal_login(&self) -> bool {
        self.updates.iter().any(|update| update.is_internal_login)
    }

    /// Whether the running version cannot load what the server writes after its restart.
    pub fn is_irreversible(&self) -> bool {
        self.restart_risks.iter().any(|warning| warning.risk == Risk::Irreversible)
    }

    /// Whether a takeover gives it another data directory, which is only allowed without saved keys.
    pub(crate) fn leaves_data_dir(&self) -> bool {
        self.restart.contains(&RestartReason::Changed(Subject::Setting(DIR.to_owned())))
    }

    /// Whether it restarts on another engine or minor version, and so gets other commands.
    pub(crate) fn changes_minor_version(&self) -> bool {
        self.restart.iter().any(|reason| match reason {
            RestartReason::Version { from, to } => !is_same_minor_version(*from, *to),
            _ => false,
        })
    }

    /// Whether the server gets the persistence of the spec before it restarts.
    pub(crate) fn changes_persistence(&self) -> bool {
        self.updates.iter().any(Update::is_persistence)
    }
}

/// Whether the release `from` may be unable to load the data once `to` has written it.
fn has_no_way_back(from: Release, to: Release) -> bool {
    DataFormat::between(to, from).is_some_and(|format| format != DataFormat::Native)
}

fn is_same_minor_version(a: Release, b: Release) -> bool {
    a.engine == b.engine
        && a.versions.first.major == b.versions.first.major
        && a.versions.first.minor == b.versions.first.minor
}

/// Empty if the subject is not a setting.
fn setting_name(subject: &Subject) -> &str {
    if let Subject::Setting(name) = subject { name } else { "" }
}

/// The risks of a change, without those that the order of the steps prevents.
fn unprevented_risks(model: &Model, node: &AnyNode<'_>, change: &Change) -> Vec<Warning> {
    let subject = &change.subject;
    let setting = setting_name(subject);
    // If the spec has no login at all, the primary no longer asks for one by the time this changes.
    if REPLICATION_LOGIN.contains(&setting)
        && node.deployment.users.is_empty()
        && node.setting(REQUIREPASS).is_none()
    {
        return Vec::new();
    }
    // Only a server without saved keys gets another directory. If it restarts as the only copy, `restart.rs` names the loss.
    if setting == DIR {
        return Vec::new();
    }

    let mut risks = warnings(change);
    let mut users = node.deployment.users.iter();
    let is_derived =
        users.any(|user| Some(user.name.as_str()) == subject.name() && user.derived_from.is_some());
    // A derived user is one that cachewright adds for replicas or sentinels, and the stages keep those logged in. A
    // user that the spec declares may have other clients.
    if is_internal_user(model, node, subject) && is_derived && !is_default_login(subject) {
        risks.retain(|warning| warning.risk != Risk::Lockout);
    }
    risks
}

/// The risks of a change that need `--accept`.
fn warnings(change: &Change) -> Vec<Warning> {
    let Some(hazard) = &change.hazard else { return Vec::new() };
    hazard
        .risks
        .iter()
        .map(|risk| Warning::new(*risk, format!("{}: {}", change.subject, hazard.warning)))
        .collect()
}
