//! Prepares what a running server reports for the rules and for `import`. Nothing is parsed or validated: the server runs
//! with these values.

use std::collections::BTreeSet;

use cachewright_diagnostic::{Span, Spanned};
use cachewright_model::spec::UserPassword;
use cachewright_model::users::password_hash;
use cachewright_model::{ConfigValue, Monitor, ServerConfig};
use cachewright_servers::names::{MONITOR, REQUIREPASS};

use super::input::{FoundPassword, ReferencePassword};
use super::read_lines::{DecidingLines, LineKey, ReadLines};
use super::written::WrittenServer;
use crate::server::LiveServerInfo;

/// Gives each password of the server a reference. Each setting and user counts as one line.
pub(super) fn read_running(
    live: &LiveServerInfo,
    name: &Spanned<String>,
    reference: &mut ReferencePassword<'_>,
) -> WrittenServer {
    let mut config = live.config.clone();
    let mut lines = ReadLines::default();
    for (key, entry) in live.config.entries() {
        let span = entry.origin.span().unwrap_or(name.span);
        if let Some(value) = entry.value.password()
            && let Some(ConfigValue::Secret { reference: named, .. }) =
                config.entry_mut(&key).map(|entry| &mut entry.value)
        {
            *named = Some(reference(FoundPassword { value, is_hash: false, owner: key.name(), span }));
        }
        lines.deciding.insert(LineKey::Setting(key), single_line(span));
    }
    if live.declares_users {
        name_user_passwords(&mut config, reference);
        for user in config.users.known().iter() {
            lines.deciding.insert(LineKey::User(user.name.value.clone()), single_line(user.name.span));
        }
    }
    WrittenServer { monitors: monitors(&config, name), config, declares_users: live.declares_users, lines }
}

/// `ACL LIST` only shows hashes. That of `requirepass` gets the reference of the password itself.
fn name_user_passwords(config: &mut ServerConfig, reference: &mut ReferencePassword<'_>) {
    let requirepass = config.setting(REQUIREPASS).and_then(|setting| setting.value.password());
    config.users = config.users.map(|user| {
        let mut user = user.clone();
        for password in &mut user.passwords {
            let Some(hash) = &password.hash else { continue };
            let plain = requirepass.filter(|plain| password_hash(plain) == hash.0);
            let value = plain.unwrap_or(hash.0.as_bytes());
            let found =
                FoundPassword { value, is_hash: plain.is_none(), owner: &user.name, span: password.span };
            password.reference = Some(UserPassword { secret: reference(found), hashed: plain.is_none() });
        }
        user
    });
}

/// How a sentinel monitors each primary.
fn monitors(config: &ServerConfig, name: &Spanned<String>) -> Vec<Monitor> {
    let lines = config.entries().filter(|(key, _)| key.name() == MONITOR);
    let monitors = lines.filter_map(|(key, line)| {
        let mut settings = config.primary_directives(key.primary()?)?.clone();
        settings.remove(MONITOR);
        // The arguments are `HOST PORT QUORUM`.
        let quorum = line.value.words().get(2)?.parse().ok()?;
        Some(Monitor {
            uses_certificate: false,
            sentinel_set: name.clone(),
            quorum: Spanned::new(quorum, line.origin.span()?),
            master_name: key.primary()?.to_owned(),
            settings,
            misread_settings: BTreeSet::new(),
        })
    });
    monitors.collect()
}

fn single_line(span: Span) -> DecidingLines {
    DecidingLines { spans: vec![span], ..DecidingLines::default() }
}
