//! Sorts the differences of one node into live updates and reasons for a restart.

use cachewright_change::compatibility::{DataFormat, can_share_cluster};
use cachewright_change::risks::no_way_back;
use cachewright_change::{
    Action, Change, ChangeClass, ComparedValue, REPLICATION_LOGIN, Risk, ServerCommand, Subject, apply_rank,
    users,
};
use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{AnyNode, Model, NodeKind, Topology};
use cachewright_servers::catalog::Release;
use cachewright_servers::names::{
    APPENDONLY, CLUSTER_ENABLED, MAXCLIENTS, REPLICA_PRIORITY, REQUIREPASS, SAVE, TLS_CLUSTER,
    TLS_REPLICATION,
};

use super::migration::MIGRATION_SETTINGS;
use super::step::{Blocker, Phase, Warning};
use super::takeover::Rival;

const PERSISTENCE: [&str; 2] = [APPENDONLY, SAVE];

/// What a node needs in order to match the spec.
#[derive(Debug, Clone, Default)]
pub struct Work {
    pub needs_install: bool,
    pub updates: Vec<Update>,
    pub restart: Vec<RestartReason>,
    pub restart_risks: Vec<Warning>,
    pub blockers: Vec<Blocker>,
    pub rivals: Vec<Rival>,
    /// Whether its restart changes its engine while it has replicas or is one; see [`super::migration`].
    pub migrates: bool,
}

/// A change to a running server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Update {
    pub subject: Subject,
    /// The new value of a setting.
    pub value: Option<String>,
    pub commands: Vec<ServerCommand>,
    pub(super) phase: Phase,
    pub(super) risks: Vec<Warning>,
    /// Whether it affects how servers and sentinels log in to each other.
    pub(super) is_internal_login: bool,
    /// Whether it cannot be left to a restart.
    is_urgent: bool,
    /// Whether the default user needs no password afterwards.
    removes_login: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RestartReason {
    #[error("{0}")]
    Changed(Subject),
    #[error("{from} → {to}")]
    Version { from: Release, to: Release },
    /// The stamp of the running process is not that of the spec.
    #[error("its program, user or startup options")]
    Startup,
    /// The file that it was started from has been deleted or replaced, as by a security update.
    #[error("its updated program")]
    Program,
    /// `apply --restart`, in this run or in an interrupted one.
    #[error("`--restart`")]
    Requested,
    #[error("new secrets")]
    Secrets,
    /// Holds the unit that runs it now.
    #[error("the takeover from {0}")]
    Takeover(String),
}

/// What the differences of a node do not show.
#[derive(Debug, Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(super) struct Circumstances {
    pub(super) restart: Vec<RestartReason>,
    /// Whether its process may open too few files for the `maxclients` of the spec.
    pub(super) lacks_open_files: bool,
    /// Whether the default user already accepts the `requirepass` of the spec.
    pub(super) accepts_requirepass: bool,
    /// Whether it has data files, or gets them from other servers.
    pub(super) loads_data: bool,
    /// Whether it runs with the settings of a migration.
    pub(super) is_migrating: bool,
}

impl Work {
    pub(super) fn new(model: &Model, node: &AnyNode<'_>, changes: &[Change], known: Circumstances) -> Self {
        let mut work = Work::default();
        let mut changes: Vec<&Change> = changes.iter().collect();
        changes.sort_by_key(|change| apply_rank(change));
        for change in changes {
            work.add(model, node, change, &known);
        }
        for reason in known.restart {
            // A running server shows its users as the old version reads them, so `changes` lacks this.
            if let RestartReason::Version { from, to } = reason {
                work.restart_risks.extend(users::upgrade_changes(node, [from, to]).iter().flat_map(warnings));
            }
            work.add_restart(node, reason, known.loads_data);
        }
        if !work.restart.is_empty() {
            work.defer_to_restart();
        }
        work
    }

    fn add(&mut self, model: &Model, node: &AnyNode<'_>, change: &Change, known: &Circumstances) {
        let subject = &change.subject;
        // Such as a `maxclients` that the server has lowered. A restart would not change it.
        if change.class == ChangeClass::Expected && !known.lacks_open_files {
            return;
        }
        let setting = if let Subject::Setting(name) = subject { name.as_str() } else { "" };
        if known.is_migrating && MIGRATION_SETTINGS.contains(&setting) {
            return;
        }
        let commands = match &change.action {
            Some(Action::Commands(commands)) => commands.clone(),
            Some(Action::Restart) => Vec::new(),
            _ => return,
        };
        let mut risks = warnings(change);

        let is_internal_user =
            matches!(subject, Subject::User(name) if internal_users(model, node).any(|user| user == name));
        let is_default_user =
            matches!(subject, Subject::User(name) if name == DEFAULT_USER) || setting == REQUIREPASS;
        let is_derived = node
            .deployment
            .users
            .iter()
            .any(|user| Some(user.name.as_str()) == subject.name() && user.derived_from.is_some());
        // The phases keep replicas and sentinels logged in. A user that the spec declares may have other clients.
        if is_internal_user && is_derived && !is_default_user {
            risks.retain(|warning| warning.risk != Risk::Lockout);
        }

        // Risky changes to a user, and a new `requirepass`, can take access away. They wait until replicas
        // and sentinels use the new login. A user that cannot log in has no clients to lose, but the server replays
        // its append-only file with the permissions of `default`, so that also waits for the settings.
        let only_loses = change.access.as_ref().is_some_and(|access| {
            let gains_login = access.enabled == Some(true) || !access.added_passwords.is_empty();
            !access.lost.is_empty() && access.gained.is_empty() && !gains_login
        });
        let phase = match (subject, &change.hazard) {
            (Subject::User(_), None) if !only_loses => Phase::Grant,
            (Subject::User(_), _) => Phase::Revoke,
            _ if setting == REQUIREPASS => Phase::Revoke,
            _ => Phase::Configure,
        };

        let needs_restart = match (node.kind(), setting) {
            // The planner has steps of its own for these.
            (_, REPLICA_PRIORITY) => return,
            (NodeKind::Sentinel, _)
                if commands.iter().any(|command| command.is(&["SENTINEL", "MONITOR"])) =>
            {
                return;
            }
            (NodeKind::Server, CLUSTER_ENABLED) => return self.blockers.push(Blocker::ClusterMode),
            (NodeKind::Server, TLS_CLUSTER | TLS_REPLICATION)
                if node.deployment.nodes.len() > 1
                    && is_used_between_nodes(&node.deployment.topology, setting) =>
            {
                return self.blockers.push(Blocker::InterNodeTls(setting.to_owned()));
            }
            // A sentinel reports only some of its settings, and has no clients to lose.
            (NodeKind::Sentinel, _) => true,
            // The server refuses more clients than its limit of open files allows, and only a restart raises
            // that.
            (_, MAXCLIENTS) if known.lacks_open_files => true,
            _ => commands.is_empty(),
        };
        if needs_restart {
            self.restart.push(RestartReason::Changed(subject.clone()));
            return self.restart_risks.extend(risks);
        }

        let value = match &change.wanted {
            ComparedValue::Setting { .. } if !setting.is_empty() => Some(change.wanted.to_string()),
            _ => None,
        };
        let is_internal_login =
            is_internal_user || setting == REQUIREPASS || REPLICATION_LOGIN.contains(&setting);
        let is_new_login = change.live == ComparedValue::Absent || change.wanted.is_secret();
        // A rolling restart needs these first: restarted servers use the new logins with those that still
        // run, and they load only what was saved before the restart.
        let is_urgent = phase == Phase::Grant && is_new_login
            || REPLICATION_LOGIN.contains(&setting)
            || PERSISTENCE.contains(&setting);
        let removes_login = is_default_user && risks.iter().any(|warning| warning.risk == Risk::Exposure);
        let update = Update {
            subject: subject.clone(),
            value,
            commands,
            phase,
            risks,
            is_internal_login,
            is_urgent,
            removes_login,
        };
        // `CONFIG SET requirepass` drops the old password at once. Accept both until all peers use the new
        // one.
        if setting == REQUIREPASS && change.live.is_secret() && !known.accepts_requirepass {
            self.updates.extend(update.as_additional_password());
        }
        self.updates.push(update);
    }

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
            // Any other reason explains it.
            RestartReason::Startup | RestartReason::Program if !self.restart.is_empty() => return,
            _ => {}
        }
        self.restart.push(reason);
    }

    fn add_upgrade(&mut self, node: &AnyNode<'_>, from: Release, to: Release) {
        let has_replicas = node.deployment.has_replicas();
        match DataFormat::between(from, to) {
            Some(DataFormat::Unreadable) => {
                return self.blockers.push(Blocker::IncompatibleData { from, to });
            }
            Some(DataFormat::Foreign) if !has_replicas => {
                return self.blockers.push(Blocker::MigrationNeedsReplica { from, to });
            }
            _ => {}
        }
        if DataFormat::between(to, from).is_some_and(|format| format != DataFormat::Native) {
            self.restart_risks.push(Warning::new(Risk::Irreversible, no_way_back(from, to)));
        }
        self.migrates = has_replicas && from.engine != to.engine;
    }

    /// Keeps only the updates that must come before a restart. The running version may refuse the others.
    fn defer_to_restart(&mut self) {
        // Restarted replicas no longer log in, so their primary must not ask for it.
        for update in self.updates.iter_mut().filter(|update| update.removes_login) {
            (update.phase, update.is_urgent) = (Phase::Grant, true);
        }
        let (urgent, deferred): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.updates).into_iter().partition(|update| update.is_urgent);
        self.restart_risks.extend(deferred.into_iter().flat_map(|update| update.risks));
        self.updates = urgent;
    }

    /// Whether the running version cannot load what the server writes after its restart.
    pub fn is_irreversible(&self) -> bool {
        self.restart_risks.iter().any(|warning| warning.risk == Risk::Irreversible)
    }

    /// Whether the server gets the persistence of the spec before it restarts.
    pub(super) fn changes_persistence(&self) -> bool {
        self.updates.iter().any(|update| matches!(&update.subject, Subject::Setting(name) if PERSISTENCE.contains(&name.as_str())))
    }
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

impl Update {
    /// Turns `CONFIG SET requirepass` into an update that keeps the old password.
    fn as_additional_password(&self) -> Option<Update> {
        let password = self.commands.first()?.password.as_ref()?;
        Some(Update {
            subject: Subject::Password(DEFAULT_USER.to_owned()),
            commands: vec![
                ServerCommand::new(["ACL", "SETUSER", DEFAULT_USER]).password(">", &password.reference),
            ],
            phase: Phase::Grant,
            risks: Vec::new(),
            is_urgent: true,
            ..self.clone()
        })
    }

    pub(crate) fn is_revocation(&self) -> bool {
        self.phase == Phase::Revoke
    }
}

fn is_used_between_nodes(topology: &Topology, setting: &str) -> bool {
    match topology {
        Topology::Standalone => false,
        Topology::Cluster { .. } => true,
        Topology::Replicated { .. } | Topology::Sentinel { .. } => setting == TLS_REPLICATION,
    }
}

/// The users that replicas and sentinels log in as.
fn internal_users<'m>(model: &'m Model, node: &AnyNode<'m>) -> impl Iterator<Item = &'m str> {
    let deployment = node.deployment;
    let logins =
        [deployment.replication.as_ref(), model.sentinels_of(deployment).and_then(|set| set.auth.as_ref())];
    logins.into_iter().flatten().map(|login| login.user.as_ref().map_or(DEFAULT_USER, |user| user.as_str()))
}
