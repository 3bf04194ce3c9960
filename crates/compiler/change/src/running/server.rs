//! Compares a running server, sentinel or memcached with the model, as far as it does not depend on the others.

use cachewright_diagnostic::Span;
use cachewright_live::Identity;
use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{AnyNode, Model, NodeKind, ServerConfig};
use cachewright_render::scripts::MEMCACHED_RELOAD_LISTENER;
use cachewright_servers::catalog::{Target, VersionRange};
use cachewright_servers::names::{
    CLUSTER_ANNOUNCE_IP, DAEMONIZE, DIR, LISTEN, PIDFILE, SENTINEL_PASS, SENTINEL_USER, SUPERVISED,
};

use super::notices;
use crate::secrets::SecretCache;
use crate::severity::{Duties, Severity, assess};
use crate::types::{Action, Change, ChangeClass, ComparedValue, Subject};
use crate::{config, tls_move};

/// systemd starts a server in `/`, and the units of Debian make that read-only. The others are never writable.
const READ_ONLY_DIRS: [&str; 3] = ["/", "/proc", "/sys"];

/// The differences in version, settings, modules and users.
pub(super) fn compare(
    model: &Model,
    node: &AnyNode<'_>,
    identity: &Identity,
    running: &ServerConfig,
    is_primary: bool,
    secrets: &SecretCache<'_>,
) -> Vec<Change> {
    let deployment = node.deployment;
    let mut changes = Vec::from_iter(compare_version(identity, &deployment.target, deployment.version_span));
    if identity.engine == deployment.target.engine {
        // The spec may declare a range of versions. Its settings are read for the exact one that runs.
        let target = Target { versions: VersionRange::exactly(identity.version), ..deployment.target };
        let mut wanted = ServerConfig::from_node(model, node, target, secrets);
        if node.platform().has_plain_files() {
            wanted.assume_image_of(running);
        }
        changes.extend(config::changes(running, &wanted));
        assess(
            &mut changes,
            running,
            &wanted,
            Duties { is_primary, is_cache: deployment.is_cache_node(node.node) },
        );
        changes.extend(hidden_settings(running));
        if node.platform().has_plain_files() {
            check_working_dir(&mut changes, running, &wanted);
            expect_options_of_units(&mut changes);
        }
    } else {
        changes.extend(compare_across_engines(model, node, running, secrets));
    }
    // Without an observer, `drift` logs in as a client of the sentinels.
    if deployment.is_sentinel()
        && deployment.observer.is_none()
        && deployment.admin().is_some()
        && let Some(users) = changes.iter_mut().find(|change| change.subject == Subject::AllUsers)
    {
        *users =
            skipped(Subject::AllUsers, "clients cannot list the users: give the sentinels an `observer`");
    }
    if !node.platform().has_plain_files() {
        withhold_login_commands(&mut changes, node, &Action::Restart);
    }
    notices::explain(&mut changes, running);
    tls_move::adjust(&mut changes, running, node);
    // These addresses differ from the spec on purpose: the container's script sets them at each start.
    if node.platform().has_containers() {
        changes.retain(|change| !change.is_setting(CLUSTER_ANNOUNCE_IP) && !is_reload_listener(change));
    }
    // A sentinel's setting that has no line in the spec points at the name of the sentinel set.
    for change in &mut changes {
        if matches!(change.subject, Subject::Watch { .. }) {
            change.span.get_or_insert(deployment.name.span);
        }
    }
    changes
}

/// Whether memcached's `listen` only differs by the address that memcached-tls.sh adds.
fn is_reload_listener(change: &Change) -> bool {
    let declared =
        if change.class == ChangeClass::NotInSpec { "*".to_owned() } else { change.wanted.to_string() };
    change.is_setting(LISTEN) && change.live.to_string() == format!("{declared},{MEMCACHED_RELOAD_LISTENER}")
}

/// Names the settings that the server did not show. `None` if it showed all.
pub fn hidden_settings(running: &ServerConfig) -> Option<Change> {
    let reason = running.hidden_reason()?;
    let reason = match running.kind {
        NodeKind::Server => format!("CONFIG GET: {reason}; only what the server shows was compared"),
        // Only an admin may read these few settings, because the same permission changes them.
        NodeKind::Sentinel => {
            return Some(skipped(
                Subject::AllSettings,
                "only an admin can read a sentinel's global settings",
            ));
        }
        NodeKind::Memcached => reason.to_owned(),
    };
    Some(Change::unreadable(Subject::AllSettings, reason))
}

/// Replaces the commands that change the login between sentinels. They only keep the quorum in an order that spans all
/// sentinels, and need the old password.
pub(super) fn withhold_login_commands(changes: &mut [Change], node: &AnyNode<'_>, action: &Action) {
    if !node.deployment.is_sentinel() {
        return;
    }
    let Some(admin) = node.deployment.admin() else { return };
    let is_user =
        |change: &Change, name: &str| matches!(&change.subject, Subject::User(user) if user == name);
    let is_login = |change: &Change| {
        is_user(change, &admin.name.value)
            || change.is_setting(SENTINEL_USER)
            || change.is_setting(SENTINEL_PASS)
    };
    if !changes.iter().any(|change| change.class.is_drift() && is_login(change)) {
        return;
    }
    for change in changes.iter_mut().filter(|change| change.class.is_drift()) {
        if is_login(change) || is_user(change, DEFAULT_USER) {
            change.action = Some(action.clone());
        }
    }
}

/// What is not compared, although nothing is wrong with the server or the login.
fn skipped(subject: Subject, reason: &str) -> Change {
    Change { class: ChangeClass::Skipped, ..Change::unreadable(subject, reason) }
}

/// A server reports its directory as an absolute path, which cannot be compared with a relative one, or with none. It is
/// only known to be wrong if no data can be saved there.
pub fn check_working_dir(changes: &mut Vec<Change>, running: &ServerConfig, wanted: &ServerConfig) {
    if wanted.kind != NodeKind::Server {
        return;
    }
    let subject = Subject::Setting(DIR.to_owned());
    let change = match running.text(DIR) {
        Some(dir) if READ_ONLY_DIRS.contains(&dir) && running.persists() != Some(false) => {
            let wanted = ComparedValue::Text("a writable directory".to_owned());
            let advice = "start the server with a `dir`, which is `data-dir` in a spec. It loses its keys when it stops, so \
                          first copy them: see `cachewright explain files#the-data-directory`";
            Change::new(subject, ChangeClass::Changed, wanted, ComparedValue::Text(dir.to_owned()))
                .severity(Severity::DataAtRisk)
                .note("under a package's unit, the server cannot save here, and refuses all writes once a snapshot has failed")
                .action(Action::Manual(advice.to_owned()))
        }
        _ if wanted.text(DIR).is_some_and(|dir| dir.starts_with('/')) => return,
        _ => skipped(subject, "it depends on where the server was started"),
    };
    changes.retain(|change| !change.is_setting(DIR));
    changes.push(change);
}

/// For a server whose command line we have not seen. The units of Debian and Red Hat pass `daemonize` and `supervised`
/// there, whatever the file says, and a daemon gives itself a `pidfile`.
pub fn expect_options_of_units(changes: &mut [Change]) {
    for change in changes {
        let is_own_pidfile = change.is_setting(PIDFILE) && change.class == ChangeClass::NotInSpec;
        if change.is_setting(DAEMONIZE) || change.is_setting(SUPERVISED) || is_own_pidfile {
            change.class = ChangeClass::Expected;
            change.action = None;
            change.hazard = None;
            change.note =
                Some("the systemd unit usually overrides this setting on the command line".to_owned());
        }
    }
}

/// Compares a server that runs another engine than the spec has, using the settings that the running engine knows. An
/// edit may change settings together with the engine: their risks belong in the plan, and both engines need the same
/// logins while they replicate from each other.
fn compare_across_engines(
    model: &Model,
    node: &AnyNode<'_>,
    running: &ServerConfig,
    secrets: &SecretCache<'_>,
) -> Vec<Change> {
    let reason = format!("not compared: the settings that only {} has", node.target().engine);
    let mut changes = vec![Change::unreadable(Subject::AllSettings, reason)];
    // The version numbers and the defaults of one engine mean nothing to another.
    let wanted = ServerConfig::from_node(model, node, running.target, secrets);
    let mut differences = cachewright_model::compare(running, &wanted);
    differences.settings.retain(|difference| difference.key.is_known(&running.target));
    changes.extend(config::from_differences(differences, running, &wanted));
    changes.extend(hidden_settings(running));
    changes
}

/// Compares the engine and the version with the declared ones. `span` is where the version is declared.
pub fn compare_version(identity: &Identity, target: &Target, span: Span) -> Option<Change> {
    let matches_spec = identity.engine == target.engine
        && identity.fork.is_none()
        && target.versions.contains(identity.version);
    if matches_spec {
        return None;
    }
    let wanted = ComparedValue::Text(format!("{} {}", target.engine, target.versions));
    let action =
        Action::Manual("install the declared version, or set the running version in the spec".to_owned());
    let difference = Change::new(
        Subject::Version,
        ChangeClass::Changed,
        wanted,
        ComparedValue::Text(identity.to_string()),
    );
    Some(difference.action(action).with_span(Some(span)))
}
