//! Sorts the differences of one node into live updates and reasons for a restart.
//!
//! [`Work::new`] does that for a node of the spec. The terms of this file:
//!
//! - *Peers* are the servers and sentinels that connect to each other. They do so with the *internal logins*.
//! - A *leaving* server still runs, but is no longer in the spec. An *heir* is a node of the spec that may take over
//!   from it.
//! - A *grant* lets more clients in, and a *revocation* fewer. Grants come first, so that peers stay logged in.
//! - A *blocker* is a problem that a person must solve before `apply` can go on.
//! - A *TLS move* turns TLS on or off in stages: open the new ports, *switch* all servers at once, close the old ports.

use std::collections::BTreeMap;

use cachewright_change::compatibility::{DataFormat, can_share_cluster};
use cachewright_change::memcached::Items;
use cachewright_change::order::protected_mode;
use cachewright_change::risks::{no_way_back, refills_new_data_dir};
use cachewright_change::tls_move::{Direction, MoveStage, TlsMove};
use cachewright_change::{
    Action, Change, ChangeClass, ComparedValue, REPLICATION_LOGIN, Risk, ServerCommand, Subject, apply_rank,
    is_accepted_live, users,
};
use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{AnyNode, Model, NodeKind, Topology};
use cachewright_servers::catalog::{Release, Target, VersionRange};
use cachewright_servers::names::{
    APPENDDIRNAME, APPENDFILENAME, APPENDONLY, BIND, BIND_SOURCE_ADDR, CLUSTER_ANNOUNCE_BUS_PORT,
    CLUSTER_ENABLED, DBFILENAME, DIR, MAXCLIENTS, PORT, PROTECTED_MODE, REPLICA_PRIORITY, REPLICAOF,
    REQUIREPASS, SAVE, SLAVEOF, TLS_CLUSTER, TLS_PORT, TLS_REPLICATION,
};
use cachewright_servers::text::acl::AclRule;

use super::clients::REMOVED_PASSWORD;
use super::combinations::ChangeKind;
use super::migration::MIGRATION_SETTINGS;
use super::stages::Stage;
use super::step::{Blocker, Warning};
use super::takeover::Rival;

const PERSISTENCE: [&str; 2] = [APPENDONLY, SAVE];
/// Besides logins, ports and TLS, the settings that decide whether a server takes a new connection.
const ACCESS_SETTINGS: [&str; 5] = [BIND, BIND_SOURCE_ADDR, MAXCLIENTS, PROTECTED_MODE, REQUIREPASS];
/// Besides ports and announced addresses, the settings that differ between the servers of one deployment.
const PER_NODE_SETTINGS: [&str; 7] =
    [APPENDDIRNAME, APPENDFILENAME, BIND, BIND_SOURCE_ADDR, DBFILENAME, DIR, REPLICAOF];

/// The note for a certificate reload. It needs no `--accept`: the files are on the host already, and the next restart
/// would load them too.
const NEW_CERTIFICATES: &str = "open connections stay open. New connections only work if the client trusts the \
                                server's certificate, and the server trusts the client's";

/// What a node needs in order to match the spec.
#[derive(Debug, Clone, Default)]
pub struct Work {
    pub needs_install: bool,
    pub updates: Vec<Update>,
    /// Why it must restart. Empty if it need not.
    pub restart: Vec<RestartReason>,
    pub restart_risks: Vec<Warning>,
    pub blockers: Vec<Blocker>,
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
    /// Whether its restart changes its engine while it has replicas or is one; see [`super::migration`].
    pub migrates: bool,
    /// What its restart does to the items of a memcached.
    pub items: Items,
    /// Set if some of its updates must be made on all servers at once; see [`super::tls`].
    pub tls_switch: Option<Direction>,
}

/// A change to a running server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Update {
    pub subject: Subject,
    /// The new value of a setting, or what the server loads from its certificate files.
    pub value: Option<String>,
    pub commands: Vec<ServerCommand>,
    pub(super) stage: Stage,
    pub(super) risks: Vec<Warning>,
    /// See [`Step::note`](crate::Step::note).
    pub(super) note: Option<&'static str>,
    /// Whether it affects how servers and sentinels log in to each other.
    pub is_internal_login: bool,
    /// Whether it changes how `apply`, replicas or sentinels reach the server. Replicas get such an update first, and
    /// `apply` undoes it if the server then refuses a new connection.
    pub affects_access: bool,
    /// Whether it is also made if the server is about to restart.
    precedes_restart: bool,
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
pub(super) struct Circumstances {
    /// Reasons for a restart, such as another version or unit.
    pub(super) restart: Vec<RestartReason>,
    /// Whether its process may open too few files for the `maxclients` of the spec.
    pub(super) lacks_open_files: bool,
    /// Whether the default user already accepts the `requirepass` of the spec.
    pub(super) accepts_requirepass: bool,
    /// Whether it has data files, or gets them from other servers.
    pub(super) loads_data: bool,
    /// Whether it runs with the settings of a migration.
    pub(super) is_migrating: bool,
    pub(super) tls_move: Option<TlsMove>,
}

impl Work {
    /// What `node` needs in order to get rid of `changes`, its differences from the spec.
    ///
    /// 1. Each change becomes a live update, a reason for a restart, or a blocker.
    /// 2. The updates of a TLS move get their order.
    /// 3. The reasons for a restart that no change shows are added, such as another version.
    /// 4. If the node restarts, the updates that cannot be made before that are left to the restart.
    pub(super) fn new(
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

        // If the data directory changes, `save` and `appendonly` wait for the restart. That leaves the files in the old
        // directory as the previous spec wrote them, so that the edit can be undone.
        if node.deployment.is_standalone() && changes.iter().any(|change| change.is_setting(DIR)) {
            for update in work.updates.iter_mut().filter(|update| update.is_persistence()) {
                update.precedes_restart = false;
            }
        }
        if !work.restart.is_empty() {
            work.defer_to_restart();
            work.items = items;
            let discards = items.hazard().map(|hazard| Warning::new(Risk::Eviction, hazard.warning));
            work.restart_risks.extend(discards);
        }
        work
    }

    /// The blockers and risks of a server that leaves its deployment. It runs the release `from`, and `heir` is one of
    /// the nodes that take over. No restart covers this change of version, so it is checked here.
    pub(super) fn for_leaving(from: Release, heir: &AnyNode<'_>) -> Self {
        let mut work = Work::default();
        let to = heir.target().release();
        // Only replicas and shards get data from the leaving server.
        if !heir.deployment.is_server() || heir.deployment.is_standalone() {
            return work;
        }
        if heir.deployment.in_cluster() && !can_share_cluster(from, to) {
            work.blockers.push(Blocker::MixedCluster { from, to });
        }
        match DataFormat::between(from, to) {
            Some(DataFormat::Unreadable) => work.copy_blocker = Some(Blocker::IncompatibleData { from, to }),
            Some(DataFormat::Foreign) => work.kinds.push(ChangeKind::Engine),
            Some(DataFormat::Native) | None => {}
        }
        if has_no_way_back(from, to) {
            work.removal_risks.push(Warning::new(Risk::Irreversible, no_way_back(from, to)));
        }
        work
    }

    /// Records the risks for the clients of a leaving server if `heir` takes over. `changes` are the differences
    /// between the two.
    pub(super) fn add_handover_risks(&mut self, model: &Model, heir: &AnyNode<'_>, changes: &[Change]) {
        for change in changes {
            // Addresses and files differ on any new server, and internal logins only concern its peers.
            let is_server_side = match &change.subject {
                Subject::Setting(name) => {
                    is_about_listeners(&change.subject)
                        || name.contains("-announce-")
                        || PER_NODE_SETTINGS.contains(&name.as_str())
                        || REPLICATION_LOGIN.contains(&name.as_str())
                }
                Subject::User(name) => {
                    name != DEFAULT_USER && internal_users(model, heir).any(|user| user == name)
                }
                _ => continue,
            };
            // Such a difference only matters if it lets more clients in.
            let mut risks = warnings(change);
            risks.retain(|warning| !is_server_side || warning.risk == Risk::Exposure);
            self.handover_risks.entry(heir.id().to_string()).or_default().extend(risks);
        }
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
            // A sentinel reports only some of its settings, and has no clients to lose.
            (NodeKind::Sentinel, _) => true,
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

    /// Adds the live update for a change. If that update would lock out peers, a grant comes before it.
    fn add_update(
        &mut self,
        model: &Model,
        node: &AnyNode<'_>,
        change: &Change,
        commands: Vec<ServerCommand>,
        circumstances: &Circumstances,
    ) {
        let subject = &change.subject;
        let setting = setting_name(subject);
        let value = match &change.wanted {
            ComparedValue::Setting { .. } if !setting.is_empty() => Some(change.wanted.to_string()),
            _ if *subject == Subject::Certificate => change.note.clone(),
            _ => None,
        };
        let is_internal_user = is_internal_user(model, node, subject);
        let is_internal_login =
            is_internal_user || setting == REQUIREPASS || REPLICATION_LOGIN.contains(&setting);
        let update = Update {
            subject: subject.clone(),
            value,
            commands,
            stage: stage(change),
            risks: unprevented_risks(model, node, change),
            note: note(change),
            is_internal_login,
            affects_access: node.kind() == NodeKind::Server
                && (is_internal_login || may_lock_out_apply(node, change)),
            precedes_restart: precedes_restart(node, change, is_internal_login, &circumstances.restart),
        };

        // `CONFIG SET requirepass` drops the old password at once. Accept both until all peers use the new
        // one.
        if setting == REQUIREPASS && change.live.is_secret() && !circumstances.accepts_requirepass {
            self.updates.extend(update.as_additional_password());
        }
        // A user that passes from the sentinels to the replicas, or back, serves both for a while. A replica that starts
        // before it may sync retries without a pause, and can then get in without having announced its port.
        if is_internal_user && update.is_revocation() && gains_peer_commands(change) {
            self.updates.extend(update.as_additional_permissions(change));
        }
        self.updates.push(update);
    }

    /// Fits the updates into the stages of a TLS move, or adds a blocker if the move cannot be made. `reasons` are the
    /// reasons for a restart that no setting shows.
    fn order_tls_move(&mut self, node: &AnyNode<'_>, tls_move: &TlsMove, reasons: &[RestartReason]) {
        let has_switch = self
            .updates
            .iter()
            .any(|update| move_stage(tls_move, &update.subject) == Some(MoveStage::Switch));
        // A port that the move needs only opens with a restart.
        let port_needs_restart = self.restart.iter().any(|reason| match reason {
            RestartReason::Changed(subject) => {
                is_port(subject) && move_stage(tls_move, subject) != Some(MoveStage::Close)
            }
            _ => false,
        });
        if tls_move.has_peers() && tls_move.moves_links() && port_needs_restart {
            self.blockers.push(Blocker::TlsPortFirst);
        }

        let restarts = !self.restart.is_empty() || !reasons.is_empty();
        // Peers must switch together, so they do that live. Otherwise, a restart that is due anyway makes the whole
        // move.
        let is_live = (tls_move.has_peers() && has_switch) || !restarts;
        for update in &mut self.updates {
            match move_stage(tls_move, &update.subject) {
                Some(MoveStage::Open) => update.precedes_restart |= is_live,
                Some(MoveStage::Switch) => {
                    update.stage = Stage::SwitchTls;
                    update.precedes_restart = is_live;
                }
                Some(MoveStage::Close) => {
                    update.stage = Stage::Finish;
                    update.precedes_restart = false;
                }
                Some(MoveStage::Restart) | None => {}
            }
        }
        // Closing a port sorts first: a port must be closed before it can open as the other kind (plain or TLS), and
        // before its certificate goes.
        self.updates.sort_by_key(|Update { subject, .. }| {
            let closes_port = is_port(subject) && tls_move.frees_port(setting_name(subject));
            !closes_port
        });
        if has_switch && is_live {
            self.tls_switch = Some(tls_move.direction());
            if let Some(port) = tls_move.bus_port() {
                self.keep_bus_port(node, port);
            }
        }
    }

    /// Makes a cluster node announce its current bus port until it restarts. After the TLS switch, it would otherwise
    /// announce a new bus port, but go on listening on the old one.
    fn keep_bus_port(&mut self, node: &AnyNode<'_>, port: u16) {
        if node.setting(CLUSTER_ANNOUNCE_BUS_PORT).is_some() {
            return self.blockers.push(Blocker::AnnouncedBusPort);
        }
        let port = port.to_string();
        let update = Update {
            subject: Subject::Setting(CLUSTER_ANNOUNCE_BUS_PORT.to_owned()),
            commands: vec![ServerCommand::new(["CONFIG", "SET", CLUSTER_ANNOUNCE_BUS_PORT, &port])],
            value: Some(port),
            stage: Stage::SwitchTls,
            risks: Vec::new(),
            note: None,
            is_internal_login: false,
            affects_access: true,
            precedes_restart: true,
        };
        self.updates.insert(0, update);
        if !self.restart.contains(&RestartReason::Links) {
            self.restart.insert(0, RestartReason::Links);
        }
    }

    /// The updates that [`Operation::SwitchTls`](crate::Operation::SwitchTls) makes, in their order.
    pub fn switch_updates(&self) -> impl Iterator<Item = &Update> {
        self.updates.iter().filter(|update| update.stage == Stage::SwitchTls)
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

    /// Drops the updates that cannot be made before the restart. The restart makes those changes instead, and gets
    /// their risks.
    fn defer_to_restart(&mut self) {
        // Everything that only changes with the restart. An update that depends on one of these must wait too.
        let mut waiting: Vec<Subject> = Vec::new();
        for reason in &self.restart {
            if let RestartReason::Changed(subject) = reason {
                waiting.push(subject.clone());
            }
        }
        let deferred = self.updates.iter().filter(|update| !update.precedes_restart);
        waiting.extend(deferred.map(|update| update.subject.clone()));

        for update in std::mem::take(&mut self.updates) {
            // A port, its certificates and the port that the server announces only work together.
            let lacks_listener = self.tls_switch.is_none()
                && is_about_listeners(&update.subject)
                && waiting.iter().any(is_about_listeners);
            // Protected mode would lock out remote clients while the default user has no password yet.
            let lacks_password = update.turns_on_protected_mode() && waiting.iter().any(is_default_login);
            if update.precedes_restart && !lacks_listener && !lacks_password {
                self.updates.push(update);
            } else {
                self.restart_risks.extend(update.risks);
            }
        }
    }

    /// Whether `apply` must check with a new connection that one of the updates has not locked it out.
    pub fn changes_access(&self) -> bool {
        self.updates.iter().any(|update| update.affects_access)
    }

    /// Whether one of the updates affects how servers and sentinels log in to each other.
    pub(super) fn changes_internal_login(&self) -> bool {
        self.updates.iter().any(|update| update.is_internal_login)
    }

    /// Whether the running version cannot load what the server writes after its restart.
    pub fn is_irreversible(&self) -> bool {
        self.restart_risks.iter().any(|warning| warning.risk == Risk::Irreversible)
    }

    /// Whether it restarts on another engine or minor version, and so gets other commands.
    pub(super) fn changes_minor_version(&self) -> bool {
        self.restart.iter().any(|reason| match reason {
            RestartReason::Version { from, to } => !is_same_minor_version(*from, *to),
            _ => false,
        })
    }

    /// Whether the server gets the persistence of the spec before it restarts.
    pub(super) fn changes_persistence(&self) -> bool {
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

/// `None` if the subject is not part of the move.
fn move_stage(tls_move: &TlsMove, subject: &Subject) -> Option<MoveStage> {
    match subject {
        Subject::Setting(name) => tls_move.stage(name),
        _ => None,
    }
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
    // If the node restarts as the only copy, `restart.rs` names the loss.
    if setting == DIR && refills_new_data_dir(node) {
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

/// Whether a change affects a login or a listener that `apply` may use.
fn may_lock_out_apply(node: &AnyNode<'_>, change: &Change) -> bool {
    let subject = &change.subject;
    let is_admin = matches!(subject, Subject::User(name)
        if node.deployment.admin().is_some_and(|admin| admin.name.value == *name));
    is_default_login(subject)
        || is_admin
        || removes_user(change)
        || is_about_listeners(subject)
        || ACCESS_SETTINGS.contains(&setting_name(subject))
}

/// The stage of a live change. Servers first accept more logins, then their peers use those, and only then do they
/// accept fewer.
fn stage(change: &Change) -> Stage {
    // Losing permissions is a revocation even without the risk of a lockout. A user that cannot log in has no clients
    // to lose, but the server replays its append-only file with the permissions of `default`.
    let only_loses = change.access.as_ref().is_some_and(|access| {
        let gains_login = access.enabled == Some(true) || !access.added_passwords.is_empty();
        !access.lost.is_empty() && access.gained.is_empty() && !gains_login
    });
    match &change.subject {
        _ if opens_server(change) => Stage::Grant,
        Subject::User(_) if !change.has_risk(Risk::Lockout) && !only_loses => Stage::Grant,
        Subject::User(_) => Stage::Revoke,
        Subject::Setting(name) if name == REQUIREPASS || name == PROTECTED_MODE => Stage::Revoke,
        _ => Stage::Configure,
    }
}

/// Whether a live change is also made if the server is about to restart. Most are, because the restart may wait for
/// one: a replica cannot finish its sync while the primary's output buffer is too small.
fn precedes_restart(
    node: &AnyNode<'_>,
    change: &Change,
    is_internal_login: bool,
    reasons: &[RestartReason],
) -> bool {
    // Nothing waits for a memcached, and it comes back empty anyway.
    if node.kind() != NodeKind::Server {
        return false;
    }
    let setting = setting_name(&change.subject);
    let stage = stage(change);
    let is_new_login =
        stage == Stage::Grant && (change.live == ComparedValue::Absent || change.wanted.is_secret());

    // A rolling restart needs these first:
    // - Restarted servers use the new logins with those that still run.
    // - Those must ask for a password exactly if their peers send one.
    // - A server only loads what was saved before its restart.
    if (is_new_login && is_internal_login)
        || REPLICATION_LOGIN.contains(&setting)
        || opens_server(change)
        || sets_first_password(change)
        || PERSISTENCE.contains(&setting)
    {
        return true;
    }

    let enables_peers = is_internal_login && makes_user_fit_for_peers(change);
    // Revoking a login waits: a server that fails to start gets its previous files back, and then needs the old logins.
    if stage == Stage::Revoke
        && !enables_peers
        && (is_internal_login || is_default_login(&change.subject) || removes_user(change))
    {
        return false;
    }

    // Another version or unit has defaults of its own, and may read the same ACL rules in another way. So before such a
    // restart, only new logins, what peers need, and settings that the spec declares are changed live.
    let is_declared_setting = !setting.is_empty() && change.class == ChangeClass::Changed;
    reasons.iter().all(|reason| match reason {
        RestartReason::Version { from, to } => {
            (is_new_login || enables_peers || is_declared_setting)
                && is_accepted_by(*from, node, change)
                && is_accepted_by(*to, node, change)
        }
        // The other unit has its own user, and its own limit of open files.
        RestartReason::Takeover(_) => {
            is_new_login
                || enables_peers
                || (is_declared_setting && setting != MAXCLIENTS && !is_about_listeners(&change.subject))
        }
        _ => true,
    })
}

/// Whether the node would accept the commands of a change while it runs this release.
fn is_accepted_by(release: Release, node: &AnyNode<'_>, change: &Change) -> bool {
    let versions = VersionRange::exactly(release.versions.last);
    let catalog = node.target().catalog_for(release.engine);
    is_accepted_live(change, &Target { engine: release.engine, versions, catalog, ..*node.target() })
}

/// Whether an existing user is turned on, or gains what a replica or a sentinel needs. Other gains may only come from how
/// the next version reads its rules, and no update would end that difference.
fn makes_user_fit_for_peers(change: &Change) -> bool {
    enables_user(change) || gains_peer_commands(change)
}

fn enables_user(change: &Change) -> bool {
    change.access.as_ref().is_some_and(|access| access.enabled == Some(true))
}

fn gains_peer_commands(change: &Change) -> bool {
    // A replica needs `PSYNC`, and a sentinel needs `SLAVEOF`.
    let mut gained = change.access.iter().flat_map(|access| &access.gained);
    gained.any(|rule| matches!(rule, AclRule::Command { name, .. } if name == "psync" || name == SLAVEOF))
}

fn is_default_login(subject: &Subject) -> bool {
    match subject {
        Subject::User(name) => name == DEFAULT_USER,
        Subject::Setting(name) => name == REQUIREPASS,
        _ => false,
    }
}

/// Whether the default user needs no password afterwards, or protected mode is turned off.
fn opens_server(change: &Change) -> bool {
    // Only a change of a user has `access`. For `requirepass`, the risk shows that the password goes.
    let opens = change.access.as_ref().map_or(change.has_risk(Risk::Exposure), |access| access.opens);
    (is_default_login(&change.subject) && opens) || protected_mode(change) == Some(false)
}

/// Whether the default user stays enabled, and needs a password from now on.
fn sets_first_password(change: &Change) -> bool {
    is_default_login(&change.subject)
        && match &change.access {
            Some(access) => access.nopass == Some(false) && access.enabled != Some(false),
            None => change.wanted.is_secret() && !change.live.is_secret(),
        }
}

fn removes_user(change: &Change) -> bool {
    // A user that only loses a password has an `access`.
    matches!(change.subject, Subject::User(_))
        && change.wanted == ComparedValue::Absent
        && change.access.is_none()
}

/// The certificate, any setting of TLS, and any port that a server listens on or announces.
fn is_about_listeners(subject: &Subject) -> bool {
    match subject {
        Subject::Setting(name) => name.starts_with("tls-") || name.rsplit('-').next() == Some("port"),
        other => *other == Subject::Certificate,
    }
}

fn is_port(subject: &Subject) -> bool {
    matches!(subject, Subject::Setting(name) if name == PORT || name == TLS_PORT)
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

/// See [`Update::note`].
fn note(change: &Change) -> Option<&'static str> {
    if change.subject == Subject::Certificate {
        return Some(NEW_CERTIFICATES);
    }
    let removes_password = match &change.access {
        Some(access) => !access.removed_passwords.is_empty(),
        None => change.is_setting(REQUIREPASS) && change.live.is_secret() && change.wanted.is_secret(),
    };
    removes_password.then_some(REMOVED_PASSWORD)
}

impl Update {
    /// Turns `CONFIG SET requirepass` into an update that keeps the old password.
    fn as_additional_password(&self) -> Option<Update> {
        let password = self.commands.first()?.password.as_ref()?;
        Some(Update {
            subject: Subject::Password(DEFAULT_USER.to_owned()),
            commands: vec![
                ServerCommand::new(["ACL", "SETUSER", DEFAULT_USER]).password(">", &password.reference),
            ],
            stage: Stage::Grant,
            risks: Vec::new(),
            note: None,
            precedes_restart: true,
            ..self.clone()
        })
    }

    /// Turns the update of a user into one that keeps the old permissions.
    fn as_additional_permissions(&self, change: &Change) -> Option<Update> {
        let mut risks = self.risks.clone();
        risks.retain(|warning| warning.risk == Risk::Exposure);
        Some(Update {
            commands: vec![users::grant(change.subject.name()?, change.access.as_ref()?)],
            stage: Stage::Grant,
            risks,
            note: None,
            ..self.clone()
        })
    }

    fn is_persistence(&self) -> bool {
        matches!(&self.subject, Subject::Setting(name) if PERSISTENCE.contains(&name.as_str()))
    }

    fn turns_on_protected_mode(&self) -> bool {
        self.is_revocation() && matches!(&self.subject, Subject::Setting(name) if name == PROTECTED_MODE)
    }

    /// Whether it changes a port, a certificate or any setting of TLS.
    pub fn changes_listeners(&self) -> bool {
        is_about_listeners(&self.subject)
    }

    /// Whether it only lets more clients in.
    pub fn is_grant(&self) -> bool {
        self.stage == Stage::Grant
    }

    pub(crate) fn is_revocation(&self) -> bool {
        self.stage == Stage::Revoke
    }
}

/// Whether `setting`, which is `tls-cluster` or `tls-replication`, affects the connections between the nodes.
fn is_used_between_nodes(topology: &Topology, setting: &str) -> bool {
    match topology {
        Topology::Standalone => false,
        Topology::Cluster { .. } => true,
        Topology::Replicated { .. } | Topology::Sentinel { .. } => setting == TLS_REPLICATION,
    }
}

/// Whether a server without this change, and the servers and sentinels of the spec, may be unable to log in to each other.
/// A revocation does not count, and neither do the permissions that a derived user gains with a new version.
pub(crate) fn changes_peer_login(model: &Model, node: &AnyNode<'_>, change: &Change) -> bool {
    let login = node.deployment.replication.as_ref();
    let uses_default_user = login.is_none() || internal_users(model, node).any(|user| user == DEFAULT_USER);
    let gains_password = change.access.as_ref().is_some_and(|access| !access.added_passwords.is_empty());
    let gains_login =
        change.live == ComparedValue::Absent || gains_password || makes_user_fit_for_peers(change);
    match &change.subject {
        _ if !change.class.is_drift() => false,
        // The login may leave together with the last replica.
        Subject::Setting(name) if REPLICATION_LOGIN.contains(&name.as_str()) => {
            login.is_some() || node.deployment.has_replicas()
        }
        Subject::Setting(name) if name == REQUIREPASS => uses_default_user,
        _ if opens_server(change) => login.is_none(),
        subject => is_internal_user(model, node, subject) && gains_login,
    }
}

fn is_internal_user(model: &Model, node: &AnyNode<'_>, subject: &Subject) -> bool {
    matches!(subject, Subject::User(name) if internal_users(model, node).any(|user| user == name))
}

/// The users that replicas and sentinels log in as.
fn internal_users<'m>(model: &'m Model, node: &AnyNode<'m>) -> impl Iterator<Item = &'m str> {
    let deployment = node.deployment;
    let logins =
        [deployment.replication.as_ref(), model.sentinels_of(deployment).and_then(|set| set.auth.as_ref())];
    logins.into_iter().flatten().map(|login| login.user.as_ref().map_or(DEFAULT_USER, |user| user.as_str()))
}
