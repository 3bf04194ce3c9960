//! All changes of one server that both inputs declare.

use cachewright_change::order::restarts_empty;
use cachewright_change::risks::{DATA_SETTINGS, Harm};
use cachewright_change::{Action, Change, ComparedValue, REPLICATION_LOGIN, Subject, enabling_setting};
use cachewright_model::runtime::Runtime;
use cachewright_scan::ConfigKind;
use cachewright_servers::catalog::Release;
use cachewright_servers::names::{
    ACLFILE, APPENDONLY, CLUSTER_ENABLED, DATABASES, INCLUDE, MASTERAUTH, MAXMEMORY, MAXMEMORY_POLICY,
    PROTECTED_MODE, REPLICA_ANNOUNCE_IP, REPLICAOF, REQUIREPASS, TLS_CA_CERT_FILE, TLS_CERT_FILE,
    TLS_KEY_FILE,
};

use super::container::{add_runtime_changes, address_change};
use super::data::limit_data_risks;
use super::side::Side;
use super::source::adapt_to_source;
use super::versions::adapt_to_versions;
use crate::ServerPair;

/// The settings whose values the model of a chart makes up.
const MADE_UP_SETTINGS: [&str; 6] =
    [ACLFILE, INCLUDE, REPLICA_ANNOUNCE_IP, TLS_CA_CERT_FILE, TLS_CERT_FILE, TLS_KEY_FILE];

/// All changes of one server: first those of its configuration, corrected for what is only assumed, then those of its
/// container or unit, and last what the resulting restart means for its data.
///
/// `keeps_primary` is true if both sides replicate from the same server, even if its address changes.
pub(super) fn server_changes(
    [old, new]: [&Side<'_>; 2],
    keeps_primary: bool,
    release: Option<Release>,
) -> Vec<Change> {
    let mut servers = ServerPair::new([&old.node, &new.node], [old.config.clone(), new.config.clone()]);
    // Compose hands an anonymous volume on to the new container, but only if that has a place for it.
    let loses_files = old.has_no_volume() || (old.has_anonymous_volume() && new.has_no_volume());
    servers.has_data_files &= !loses_files;
    servers.inherits_locale = new.container().is_none();
    let mut changes = servers.changes();
    // An ACL file on its own says nothing about settings or versions.
    if new.server.kind == ConfigKind::Acl {
        changes.retain(|change| matches!(change.subject, Subject::User(_)));
    }
    let has_known_versions = adapt_to_versions([old, new], release, &mut changes);
    changes.retain(|change| is_established(&change.subject, [old, new], has_known_versions));
    // If a server's password for its primary is its own, the risk of a new one is that of `requirepass`.
    let shares_password =
        [old, new].iter().all(|side| side.config.value(MASTERAUTH) == side.config.value(REQUIREPASS));
    for change in &mut changes {
        mark_unread_values(change, [old, new]);
        // The span is looked up by name, so this must come before the name is hidden.
        change.span = new.span_of(change);
        change.old_span = old.place_of(&change.subject);
        adapt_to_source(change, old, new);
        let evicts_nothing = change.is_setting(MAXMEMORY_POLICY)
            && !new.hides_settings()
            && new.config.bytes(MAXMEMORY) == Some(0);
        // The files take effect together, and protected mode does nothing once clients need a login.
        let protects_nothing =
            change.is_setting(PROTECTED_MODE) && new.config.default_user_has_nopass() == Some(false);
        let follows_password = shares_password && change.is_setting(MASTERAUTH);
        if evicts_nothing
            || protects_nothing
            || follows_password
            || (keeps_primary && change.is_setting(REPLICAOF))
        {
            change.hazard = None;
        }
        if may_keep_password(change, [old, new]) {
            change.hazard = Some(Harm::OtherSecret.hazard());
        }
        // What could not be read may turn the setting's feature on.
        if let Subject::Setting(name) = &change.subject
            && let Some(switch) = enabling_setting(name)
            && [old, new].iter().any(|side| side.assumes_default(&Subject::Setting(switch.to_owned())))
        {
            change.hazard = Some(Harm::NotAssessed.hazard());
        }
    }

    if old.is_like(new) {
        add_runtime_changes([old, new], has_known_versions, &mut changes);
        changes.extend(address_change(old, new));
    }

    // If the container is replaced anyway, it gets all changes at once, and no commands are needed. `sort` would plan a
    // move to TLS with commands, so this comes after it.
    let is_replaced = new.server.runtime.as_ref().is_some_and(Runtime::is_container)
        && changes.iter().any(Change::needs_restart);
    servers.sort(&mut changes);
    if is_replaced {
        for change in changes.iter_mut().filter(|change| matches!(change.action, Some(Action::Commands(_)))) {
            change.action = Some(Action::Restart);
        }
    }

    let mut keeps_data = if new.hides_settings() { None } else { old.keeps_data() };
    if loses_files && old.node.deployment.is_standalone() {
        keeps_data = keeps_data.map(|_| false);
    }
    let is_emptied = loses_files && new.is_alone() && changes.iter().any(Change::needs_restart);
    if is_emptied && changes.iter().all(|change| change.subject != Subject::Data) {
        changes.push(restarts_empty(&new.node));
    }
    // The persistence settings may be among those that could not be read.
    if old.hides_settings() && old.server.kind != ConfigKind::Memcached && !old.is_pod_without_volume() {
        changes.retain(|change| change.subject != Subject::Data);
    }
    for change in &mut changes {
        let turns_on_aof = change.is_setting(APPENDONLY) && new.config.boolean(APPENDONLY) == Some(true);
        if turns_on_aof && change.needs_restart() && change.live != ComparedValue::NotSetHere {
            change.hazard = Some(Harm::MissingAof.hazard());
        }
        let is_about_data = DATA_SETTINGS.iter().any(|name| change.is_setting(name));
        if is_about_data && change.hazard == Some(Harm::UnknownValue.hazard()) {
            change.hazard = Some(Harm::UnknownData.hazard());
        }
        // Whatever the new server does at its start, it cannot load files that it does not see.
        let moves_files =
            [Harm::OtherVolume, Harm::OtherProject].iter().any(|harm| change.hazard == Some(harm.hazard()));
        // This warning holds whatever the server saves, so only a server that saves nothing does without it.
        let loses_volume = change.hazard == Some(Harm::TemporaryVolume.hazard());
        let keeps_data = match (moves_files, loses_volume) {
            (true, _) => old.saves_to_volume(),
            (_, true) => Some(old.keeps_data() != Some(false)),
            _ => keeps_data,
        };
        limit_data_risks(change, keeps_data);
        // A tmpfs or an `emptyDir` is temporary on purpose. Without any mount, whoever turned on persistence expects more.
        if change.subject == Subject::Data && is_emptied && new.data_mount().is_none() && old.asks_to_save() {
            change.hazard = Some(Harm::UnmountedData.hazard());
        }
        // A note is advice for the old value, which may be another one.
        if change.live == ComparedValue::NotSetHere {
            change.note = None;
        }
        change.span = Some(new.sources().resolve(change.span.unwrap_or(new.server.declaration.span)));
    }
    changes
}

/// False for a difference that only comes from what is assumed or made up about a side.
fn is_established(subject: &Subject, [old, new]: [&Side<'_>; 2], has_known_versions: bool) -> bool {
    match subject {
        // A chart that we do not know has defaults of its own. Its edited values are listed instead.
        subject if [old, new].iter().any(|side| side.is_guess() && side.assumes_default(subject)) => false,
        // Neither file has this setting, and what could not be read may do the same as the image on the other side.
        subject if old.assumes_default(subject) && new.is_from_image(subject) => false,
        subject if new.assumes_default(subject) && old.is_from_image(subject) => false,
        // A file alone has no version, so it does not get another one when a container starts to use it.
        Subject::Version
            if !has_known_versions && old.server.runtime.is_none() != new.server.runtime.is_none() =>
        {
            false
        }
        // If the variable now comes from another Secret, that is a change of the container.
        Subject::Setting(name) if has_same_variable(name, [old, new]) => false,
        // Its default depends on the mode.
        Subject::Setting(name)
            if name == DATABASES && [old, new].iter().any(|side| side.is_conditional(CLUSTER_ENABLED)) =>
        {
            [old, new].iter().any(|side| side.server.last_line(&[DATABASES]).is_some())
        }
        Subject::Setting(name) if name == REPLICAOF => old.is_like(new),
        // Charts set the login for a primary even if there is none.
        Subject::Setting(name) if REPLICATION_LOGIN.contains(&name.as_str()) => {
            !((old.is_modeled() || new.is_modeled()) && new.is_alone())
        }
        Subject::Setting(name) if MADE_UP_SETTINGS.contains(&name.as_str()) => {
            !old.is_modeled() && !new.is_modeled()
        }
        _ => true,
    }
}

fn has_same_variable(setting: &str, sides: [&Side<'_>; 2]) -> bool {
    let [old, new] = sides.map(|side| side.server.variable_of(setting, side.sources()));
    old.is_some()
        && old == new
        && sides.iter().all(|side| side.container().is_some_and(|runtime| runtime.platform.has_pods()))
}

/// Shows a user as "(not set here)" if a part of the input that could not be read may declare it, and likewise a setting that a
/// script only writes in some cases.
fn mark_unread_values(change: &mut Change, [old, new]: [&Side<'_>; 2]) {
    let Change { subject, live, wanted, access, hazard, .. } = change;
    for (value, side) in [(live, old), (wanted, new)] {
        let is_unread = match &*subject {
            Subject::User(_) => side.assumes_default(subject),
            Subject::Setting(name) => side.is_conditional(name),
            _ => false,
        };
        if is_unread {
            *value = ComparedValue::NotSetHere;
            *access = None;
            *hazard = hazard.take().map(|_| Harm::UnknownValue.hazard());
        }
    }
}

/// Whether one side has a password in a variable, and the other has one too. They may be the same.
fn may_keep_password(change: &Change, sides: [&Side<'_>; 2]) -> bool {
    change.is_setting(REQUIREPASS)
        && sides.iter().all(|side| side.config.default_user_has_nopass() == Some(false))
        && sides.iter().any(|side| side.server.variable_of(REQUIREPASS, side.sources()).is_some())
}
