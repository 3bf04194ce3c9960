//! Lets the backup job write its [`StatusKey`], and lets the observer and the exporter read it.

use cachewright_diagnostic::{Span, Spanned};
use cachewright_servers::catalog::Version;
use cachewright_servers::text::acl::AclRule;

use crate::lower::users::UserInputs;
use crate::lower::users::derived::allow_command;
use crate::users::split_command;
use crate::{BACKUP_USER, StatusKey, User};

const SELECTORS_SINCE: Version = Version::new(7, 0, 0);
/// What `redis_exporter` 1.69.0 sends for `check-single-keys`.
const EXPORTER_COMMANDS: &str = "get memory|usage pfcount select strlen type";

/// Does nothing unless the deployment has backups.
pub(super) fn grant(users: &mut [User], inputs: &UserInputs<'_>) {
    let Some(backup) = inputs.backup else { return };
    let observer = inputs.observer.and_then(|login| login.user.as_ref());
    for user in users {
        let name = user.name.as_str();
        let mut commands = Vec::new();
        if name == BACKUP_USER && backup.user_password.is_some() {
            commands.push("set");
        }
        if inputs.declared_users.get(name).is_some_and(|spec| spec.is_exporter()) {
            commands.extend(EXPORTER_COMMANDS.split(' '));
        } else if observer.is_some_and(|observer| observer.value == name) {
            commands.push("get");
        }
        if !commands.is_empty() {
            allow(user, &commands, inputs.target.versions.first, backup.span);
        }
    }
}

/// The commands must not reach any other key. For a user with other keys, that takes a selector.
fn allow(user: &mut User, commands: &[&str], version: Version, span: Span) {
    let mut rules = vec![AclRule::KeyPattern { read: true, write: true, pattern: StatusKey::PATTERN.into() }];
    rules.extend(
        commands.iter().map(|command| split_command(command)).map(|(name, sub)| allow_command(name, sub)),
    );
    let has_keys =
        user.rules.iter().any(|rule| matches!(rule.value, AclRule::AllKeys | AclRule::KeyPattern { .. }));
    if !has_keys {
        user.rules.extend(rules.into_iter().map(|rule| Spanned::new(rule, span)));
    } else if version >= SELECTORS_SINCE {
        user.rules.push(Spanned::new(AclRule::Selector(rules), span));
    }
}
