//! Turns the differences between two configurations into changes. Every command gets its changes of settings, modules
//! and users from here, so they have the same risks wherever the two configurations come from.

use cachewright_model::{Differences, ModuleDifference, ServerConfig, compare};
use cachewright_servers::names::{
    REQUIREPASS, TLS_CERT_FILE, TLS_CLIENT_CERT_FILE, TLS_CLIENT_KEY_FILE, TLS_KEY_FILE,
};

use super::types::{Action, Change, ChangeClass, ComparedValue, Subject};
use super::wording::HIDDEN_NAME;
use super::{settings, users};
use crate::risks::Harm;

/// A running server checks each of the two files against the other one that it already has.
const CERTIFICATES_AND_KEYS: [[&str; 2]; 2] =
    [[TLS_CERT_FILE, TLS_KEY_FILE], [TLS_CLIENT_CERT_FILE, TLS_CLIENT_KEY_FILE]];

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
    for [certificate, key] in CERTIFICATES_AND_KEYS {
        if changes.iter().any(|change| change.is_setting(key)) {
            let is_affected = |change: &&mut Change| {
                change.action.is_some() && (change.is_setting(certificate) || change.is_setting(key))
            };
            changes.iter_mut().filter(is_affected).for_each(|change| change.action = Some(Action::Restart));
        }
    }
    changes.extend(differences.modules.iter().map(module_change));
    // If `requirepass` differs, the password of the default user does too. Report it only once.
    let requirepass =
        changes.iter_mut().find(|change| change.class.is_drift() && change.is_setting(REQUIREPASS));
    let requirepass_differs = requirepass.is_some();
    // With an ACL file, the setting has no risk of its own, but what replaces it may.
    if let Some(change) = requirepass
        && change.hazard.is_none()
    {
        change.hazard = users::default_login_hazard(&differences.users);
    }
    changes.extend(users::changes(differences.users, &old.users, &new.users, requirepass_differs));
    changes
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
