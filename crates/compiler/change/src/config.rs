//! Turns the differences between two configurations into changes. Every command gets its changes of settings, modules
//! and users from here, so they have the same risks wherever the two configurations come from.

use cachewright_model::users::UsersOrigin;
use cachewright_model::{Differences, Listeners, ModuleDifference, ServerConfig, compare};
use cachewright_servers::catalog::Version;
use cachewright_servers::names::{
    REQUIREPASS, TLS_CERT_FILE, TLS_CLIENT_CERT_FILE, TLS_CLIENT_KEY_FILE, TLS_KEY_FILE,
};

use super::types::{Action, Change, ChangeClass, ComparedValue, ServerCommand, Subject};
use super::wording::HIDDEN_NAME;
use super::{settings, users};
use crate::risks::Harm;

/// These settings must change in pairs: a running server checks a new certificate or key against the other file that it
/// has loaded.
const CERTIFICATES_AND_KEYS: [[&str; 2]; 2] =
    [[TLS_CERT_FILE, TLS_KEY_FILE], [TLS_CLIENT_CERT_FILE, TLS_CLIENT_KEY_FILE]];
/// Since this version, one `CONFIG SET` can change several settings.
const ATOMIC_CONFIG_SET_SINCE: Version = Version::new(7, 0, 0);

/// What it takes to get from the old configuration to the new one, on a server of our own.
pub fn changes(old: &ServerConfig, new: &ServerConfig) -> Vec<Change> {
    from_differences(compare(old, new), old, new)
}

/// Like [`changes`], for some of the differences between the two.
pub fn from_differences(differences: Differences<'_>, old: &ServerConfig, new: &ServerConfig) -> Vec<Change> {
    let mut changes = Vec::new();
    for difference in &differences.settings {
        changes.extend(settings::changes(difference, old, new));
    }
    // A server only reads these files while it uses TLS.
    if !is_plain(old) && !is_plain(new) {
        for pair in CERTIFICATES_AND_KEYS {
            change_together(&mut changes, pair, old.target.versions.first);
        }
    }
    changes.extend(differences.modules.iter().map(module_change));
    // If `requirepass` differs, the password of the default user does too. Report it only once.
    let requirepass =
        changes.iter_mut().find(|change| change.class.is_drift() && change.is_setting(REQUIREPASS));
    // That does not hold for an edit that moves the password between the setting and the user.
    let is_moved = old.users.origin != UsersOrigin::Reported
        && [old, new].into_iter().any(settings::is_replaced_by_users);
    let requirepass_differs = requirepass.is_some() && !is_moved;
    // With an ACL file, the setting has no risk of its own, but what replaces it may.
    if let Some(change) = requirepass
        && change.hazard.is_none()
        && !is_moved
    {
        change.hazard = users::default_login_hazard(&differences.users);
    }
    changes.extend(users::changes(differences.users, &old.users, &new.users, requirepass_differs));
    changes
}

/// Whether a server is known not to use TLS.
fn is_plain(config: &ServerConfig) -> bool {
    Listeners::from_config(config).is_some_and(|listeners| !listeners.uses_tls())
}

/// If both settings change, gives them one command, or a restart.
fn change_together(changes: &mut [Change], settings: [&str; 2], version: Version) {
    let pair: Vec<&mut Change> = changes
        .iter_mut()
        .filter(|change| change.action.is_some() && settings.iter().any(|name| change.is_setting(name)))
        .collect();
    if pair.len() < settings.len() {
        return;
    }
    let mut command = ServerCommand::new(["CONFIG", "SET"]);
    let mut is_live = version >= ATOMIC_CONFIG_SET_SINCE;
    for change in &pair {
        match &change.action {
            Some(Action::Commands(commands)) => {
                // The name and the value, without `CONFIG SET`.
                command.args.extend(commands.iter().flat_map(|single| single.args[2..].to_vec()));
            }
            _ => is_live = false,
        }
    }
    let action = if is_live { Action::Commands(vec![command]) } else { Action::Restart };
    for change in pair {
        change.action = Some(action.clone());
    }
}

fn module_change(ModuleDifference { name, old, new }: &ModuleDifference) -> Change {
    let is_confidential = old.iter().chain(new).any(|module| module.is_confidential);
    let subject = Subject::Module(if is_confidential { HIDDEN_NAME } else { name }.to_owned());
    let loaded = || ComparedValue::Text("loaded".to_owned());
    // The arguments of a module may be passwords, so its line is never shown.
    let (live, wanted) = match (old, new) {
        (Some(_), Some(_)) => (ComparedValue::Unknown, ComparedValue::Unknown),
        (Some(_), None) => (loaded(), ComparedValue::Absent),
        (None, _) => (ComparedValue::Absent, loaded()),
    };
    let class = if new.is_some() { ChangeClass::Changed } else { ChangeClass::NotInSpec };
    let change = Change::new(subject, class, wanted, live).action(Action::Restart);
    match new {
        // It comes with the image.
        Some(module) if module.is_bundled && old.is_none() => change.with_span(module.span),
        Some(module) => change.risky(Harm::OtherCode.hazard()).with_span(module.span),
        None => change.risky(Harm::LostModule.hazard()),
    }
}
