//! Compares a Redis or Valkey server with the model.

use cachewright_diagnostic::Span;
use cachewright_live::{Identity, ServerState};
use cachewright_model::{AnyNode, Deployment, Node};
use cachewright_servers::catalog::Target;

use super::secrets::SecretCache;
use super::settings::SettingsComparison;
use super::types::{Action, Change, ChangeClass, ComparedValue, Subject};
use super::{serving, users};

/// The password of the default user.
const REQUIREPASS: &str = "requirepass";

/// All differences of a server, except for its role.
pub(super) fn compare(
    deployment: &Deployment,
    node: &Node,
    server: &ServerState,
    secrets: &SecretCache<'_>,
) -> Vec<Change> {
    let identity = &server.identity;
    let mut changes = Vec::new();
    changes.extend(compare_version(identity, &deployment.target, deployment.version_span));
    changes.extend(serving::compare(server));
    SettingsComparison { deployment, node, identity, secrets }
        .compare(&server.known_settings(), &mut changes);
    if let Some(reason) = server.hidden_settings_reason() {
        changes.retain(|change| {
            change.class != ChangeClass::Unreadable || !matches!(change.subject, Subject::Setting(_))
        });
        if server.settings.is_err() {
            changes
                .iter_mut()
                .filter(|change| matches!(change.subject, Subject::Setting(_)))
                .for_each(|change| change.action = None);
        }
        changes.push(Change::unreadable(
            Subject::Setting("*".to_owned()),
            format!("CONFIG GET: {reason}; only what the server shows was compared"),
        ));
    }
    // container.sh sets it at each start.
    changes.retain(|change| {
        !(deployment.platform().has_containers()
            && change.subject == Subject::Setting("cluster-announce-ip".to_owned()))
    });
    // A running server checks each of the two files against the other one that it already has.
    let is_setting =
        |change: &Change, name: &str| matches!(&change.subject, Subject::Setting(own) if own == name);
    for [certificate, key] in
        [["tls-cert-file", "tls-key-file"], ["tls-client-cert-file", "tls-client-key-file"]]
    {
        if changes.iter().any(|change| is_setting(change, key)) {
            let files = changes
                .iter_mut()
                .filter(|change| is_setting(change, certificate) || is_setting(change, key));
            files.for_each(|change| change.action = Some(Action::Restart));
        }
    }
    // If `requirepass` differs, the password of the default user does too. Report it only once.
    let requirepass = |change: &Change| {
        change.class.is_drift() && change.subject == Subject::Setting(REQUIREPASS.to_owned())
    };
    let requirepass_differs = changes.iter().any(requirepass);
    let [listed, declared] =
        users::listed_and_declared(&AnyNode::new(deployment, node), identity, &server.users, secrets);
    changes.extend(users::changes(&listed, &declared, requirepass_differs));
    changes
}

/// Compares the engine and the version with the declared ones. `span` is where the version is declared.
pub(super) fn compare_version(identity: &Identity, target: &Target, span: Span) -> Option<Change> {
    let matches_spec = identity.engine == target.engine
        && identity.fork.is_none()
        && target.versions.contains(identity.version);
    if matches_spec {
        return None;
    }
    let wanted = ComparedValue::Text(format!("{} {}", target.engine, target.versions));
    let action = Action::Manual("install the declared version, or declare this one".to_owned());
    let difference = Change::new(
        Subject::Version,
        ChangeClass::Changed,
        wanted,
        ComparedValue::Text(identity.to_string()),
    );
    Some(difference.action(action).with_span(Some(span)))
}
