//! A change to a running server: the stage in which it is made, and whether it is left to a restart that is due anyway.
//!
//! A *grant* lets more clients in, and a *revocation* fewer.

use cachewright_change::{
    Change, ChangeClass, ComparedValue, REPLICATION_LOGIN, RESTARTS_COLD, Risk, ServerCommand, Subject,
    is_accepted_live, users,
};
use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{AnyNode, Model, NodeKind};
use cachewright_servers::catalog::{Release, Target, VersionRange};
use cachewright_servers::names::{
    APPENDONLY, BIND, BIND_SOURCE_ADDR, MAXCLIENTS, MIN_REPLICAS_TO_WRITE, PROTECTED_MODE, REQUIREPASS, SAVE,
    SENTINEL_PASS, SENTINEL_USER,
};

use super::access::{
    gains_peer_commands, is_about_listeners, is_default_login, is_internal_user, makes_user_fit_for_peers,
    opens_server, removes_user, sets_first_password,
};
use super::{Circumstances, RestartReason, Work, setting_name, unprevented_risks};
use crate::clients::REMOVED_PASSWORD;
use crate::stages::Stage;
use crate::step::Warning;

const PERSISTENCE: [&str; 2] = [APPENDONLY, SAVE];

/// Besides logins, ports and TLS, the settings that decide whether a server takes a new connection.
const ACCESS_SETTINGS: [&str; 5] = [BIND, BIND_SOURCE_ADDR, MAXCLIENTS, PROTECTED_MODE, REQUIREPASS];

/// The note for a certificate reload. It needs no `--accept`: the files are on the host already, and the next restart
/// would load them too.
const NEW_CERTIFICATES: &str = "open connections stay open. New connections only work if the client trusts the \
                                server's certificate, and the server trusts the client's";

/// A change to a running server.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct Update {
    pub subject: Subject,
    /// The new value of a setting, or what the server loads from its certificate files.
    pub value: Option<String>,
    pub commands: Vec<ServerCommand>,
    pub(crate) stage: Stage,
    pub(crate) risks: Vec<Warning>,
    /// See [`Step::note`](crate::Step::note).
    pub(crate) note: Option<&'static str>,
    /// Whether it affects how servers and sentinels log in to each other.
    pub is_internal_login: bool,
    /// Whether it changes how `apply`, replicas or sentinels reach the server. Replicas get such an update first, and
    /// `apply` undoes it if the server then refuses a new connection.
    pub affects_access: bool,
    /// Whether it deletes the user that the replicas have logged in as, which closes their connections.
    pub(crate) disconnects_replicas: bool,
    /// The user that loses a password. Its connections are closed, because a server does not know which used that one.
    pub logged_out_user: Option<String>,
    /// Whether it is also made if the server is about to restart.
    pub(super) precedes_restart: bool,
}

impl Work {
    /// Adds the live update for a change. If that update would lock out peers, a grant comes before it.
    pub(super) fn add_update(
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
            wanted
                if matches!(subject, Subject::Watch { .. })
                    && !wanted.is_secret()
                    && *wanted != ComparedValue::Absent =>
            {
                Some(wanted.to_string())
            }
            _ if *subject == Subject::Certificate => change.note.clone(),
            _ => None,
        };
        let is_internal_user = is_internal_user(model, node, subject);
        let is_internal_login = is_internal_user
            || [REQUIREPASS, SENTINEL_USER, SENTINEL_PASS].contains(&setting)
            || REPLICATION_LOGIN.contains(&setting);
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
            disconnects_replicas: false,
            logged_out_user: user_losing_password(change).map(str::to_owned),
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

    /// Drops the updates that cannot be made before the restart. The restart makes those changes instead, and gets
    /// their risks.
    pub(super) fn defer_to_restart(&mut self) {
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
        // Until its new replicas have synced, the primary would refuse writes.
        _ if needs_more_replicas(change) => Stage::Finish,
        _ => Stage::Configure,
    }
}

fn needs_more_replicas(change: &Change) -> bool {
    change.is_setting(MIN_REPLICAS_TO_WRITE) && change.wanted.as_number() > change.live.as_number()
}

/// Whether a live change is also made if the server is about to restart. Most are, because the restart may wait for
/// one: a replica cannot finish its sync while the primary's output buffer is too small.
fn precedes_restart(
    node: &AnyNode<'_>,
    change: &Change,
    is_internal_login: bool,
    reasons: &[RestartReason],
) -> bool {
    let stage = stage(change);
    // The owner of plain files may put the restart off, and an old password must not work until then. The sentinels also get
    // a new login when the old one is revoked, which must be before a restarted server refuses it.
    if node.platform().has_plain_files() && (node.kind() != NodeKind::Server || stage == Stage::Revoke) {
        return true;
    }
    // Nothing waits for a memcached, and it comes back empty anyway.
    if node.kind() != NodeKind::Server {
        return false;
    }
    let setting = setting_name(&change.subject);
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

/// See [`Update::note`].
fn note(change: &Change) -> Option<&'static str> {
    if change.subject == Subject::Certificate {
        return Some(NEW_CERTIFICATES);
    }
    if change.note.as_deref() == Some(RESTARTS_COLD) {
        return Some(RESTARTS_COLD);
    }
    user_losing_password(change).map(|_| REMOVED_PASSWORD)
}

fn user_losing_password(change: &Change) -> Option<&str> {
    let replaces_requirepass =
        change.is_setting(REQUIREPASS) && change.live.is_secret() && change.wanted.is_secret();
    match &change.access {
        Some(access) if !access.removed_passwords.is_empty() => change.subject.name(),
        None if replaces_requirepass => Some(DEFAULT_USER),
        _ => None,
    }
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
            logged_out_user: None,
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
            logged_out_user: None,
            ..self.clone()
        })
    }

    pub(super) fn is_persistence(&self) -> bool {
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
