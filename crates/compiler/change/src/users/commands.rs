//! The `ACL SETUSER` commands that give a running server a user. Passwords stay references until a command runs.

use cachewright_model::spec::UserPassword;
use cachewright_model::users::{AccessDifference, Password, User};
use cachewright_servers::text::acl::AclRule;

use super::wording::rule_text;
use crate::ServerCommand;

pub(super) fn create(name: &str, new: &User) -> Vec<ServerCommand> {
    with_all_passwords(set_rules(name, &["reset"], new), name, new)
}

/// Replaces the rules of `old` with those of `new`. The `reset` keyword would also remove the passwords, so each part
/// of the user is reset separately, and the passwords only if one has to go or `nopass` changes.
pub(super) fn update(name: &str, old: &User, new: &User, access: &AccessDifference) -> Vec<ServerCommand> {
    let resets_passwords = !access.removed_passwords.is_empty() || access.nopass.is_some();
    // The state of a new user, as after `reset`. Whether that includes all channels depends on the server's default.
    let channels = if new.dialect.channels_open { "allchannels" } else { "resetchannels" };
    let mut resets = vec!["resetkeys"];
    if resets_passwords {
        resets.push("resetpass");
    }
    // Older versions reject the keywords that they do not have.
    let newer_words = [channels, "sanitize-payload", "clearselectors"];
    resets.extend(newer_words.into_iter().filter(|word| old.dialect.has_keyword(word)));
    if old.permissions().root.databases.is_some() {
        resets.push("alldbs");
    }
    resets.push("-@all");
    let command = set_rules(name, &resets, new);
    if resets_passwords || new.plain_rules().any(|rule| *rule == AclRule::Reset) {
        return with_all_passwords(command, name, new);
    }
    std::iter::once(command).chain(add_passwords(name, &access.added_passwords)).collect()
}

/// Gives a user what it gains, and takes nothing away.
pub fn grant(name: &str, access: &AccessDifference) -> ServerCommand {
    let mut command = ServerCommand::new(["ACL", "SETUSER", name]);
    command.args.extend(access.gained.iter().filter_map(rule_text));
    command
}

/// Leaves the user with the passwords of `new` only.
pub(super) fn replace_passwords(name: &str, new: &User) -> Vec<ServerCommand> {
    with_all_passwords(ServerCommand::new(["ACL", "SETUSER", name, "resetpass"]), name, new)
}

pub(super) fn add_passwords(name: &str, passwords: &[Password]) -> Vec<ServerCommand> {
    let add = |password: &Password| {
        let command = ServerCommand::new(["ACL", "SETUSER", name]);
        match &password.reference {
            Some(reference) => with_password(command, reference),
            None => ServerCommand { is_incomplete: true, ..command },
        }
    };
    passwords.iter().map(add).collect()
}

/// One `ACL SETUSER` with the keywords in `resets`, followed by the rules of `new` without its passwords.
fn set_rules(name: &str, resets: &[&str], new: &User) -> ServerCommand {
    let mut command = ServerCommand::new(["ACL", "SETUSER", name].into_iter().chain(resets.iter().copied()));
    command.args.extend(new.public_rules().filter_map(rule_text));
    command
}

/// Adds the passwords of `new` to a command that removes all passwords. The first one is part of the same command, so
/// that the user always has a password.
fn with_all_passwords(command: ServerCommand, name: &str, new: &User) -> Vec<ServerCommand> {
    let Some((Password { reference: Some(first), .. }, others)) = new.passwords.split_first() else {
        return vec![ServerCommand { is_incomplete: !new.passwords.is_empty(), ..command }];
    };
    let required_secrets = references(others).map(|reference| reference.secret.clone()).collect();
    let command = ServerCommand { required_secrets, ..with_password(command, first) };
    std::iter::once(command).chain(add_passwords(name, others)).collect()
}

fn with_password(command: ServerCommand, password: &UserPassword) -> ServerCommand {
    command.password(if password.hashed { "#" } else { ">" }, &password.secret)
}

/// Only the users of a spec have references.
fn references(passwords: &[Password]) -> impl Iterator<Item = &UserPassword> {
    passwords.iter().filter_map(|password| password.reference.as_ref())
}
