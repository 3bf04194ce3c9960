//! Describes users and their differences. Passwords only appear as references.

use cachewright_diagnostic::pluralize;
use cachewright_model::users::{AccessDifference, Password, User};
use cachewright_servers::text::acl::{AclRule, write_rule};

use crate::ComparedValue;

/// How many commands to name if permissions differ.
const MAX_LISTED_COMMANDS: usize = 5;

const PAYLOADS_CHECKED: &str = "RESTORE payloads are checked";
const PAYLOADS_UNCHECKED: &str = "RESTORE payloads are not checked";

pub(super) fn display_rules(account: &User) -> ComparedValue {
    let rules: Vec<AclRule> = account.public_rules().cloned().collect();
    ComparedValue::Rules { text: join_rules(&rules), rules }
}

pub(super) fn rule_text(rule: &AclRule) -> Option<String> {
    write_rule(rule).ok().map(String::from_utf8_lossy_owned)
}

fn join_rules<'r>(rules: impl IntoIterator<Item = &'r AclRule>) -> String {
    rules.into_iter().filter_map(rule_text).collect::<Vec<_>>().join(" ")
}

/// What an edit does to a user: `gains get; loses set`.
pub(crate) fn describe_edit(access: &AccessDifference) -> String {
    if access.stays_off {
        return "stays off, so its other rules give no client access".to_owned();
    }
    let mut parts = Vec::new();
    parts.extend(describe_flag(access.enabled, "enabled", "disabled"));
    parts.extend(describe_flag(access.nopass, "accepts any password", "needs a password"));
    parts.extend(describe_flag(access.skips_sanitizing, PAYLOADS_UNCHECKED, PAYLOADS_CHECKED));
    parts.extend(scope(&access.gained, &[]).map(|scope| format!("gains {scope}")));
    parts.extend(commands(&access.gained).map(|commands| format!("gains {commands}")));
    parts.extend(scope(&access.lost, &access.kept).map(|scope| format!("loses {scope}")));
    parts.extend(commands(&access.lost).map(|commands| format!("loses {commands}")));
    parts.extend(passwords(&access.added_passwords).map(|passwords| format!("gains {passwords}")));
    // A user that accepts any password still accepts the removed ones.
    if access.nopass != Some(true) {
        parts.extend(passwords(&access.removed_passwords).map(|passwords| format!("loses {passwords}")));
    }
    parts.join("; ")
}

/// How the user of a running server differs from the wanted one. `access` is the edit from the running user to the
/// wanted one, so all is reversed: what the edit takes away is what the running user has in excess.
pub(super) fn describe_live(access: &AccessDifference) -> Vec<String> {
    let mut parts = Vec::new();
    parts.extend(describe_flag(access.enabled, "the user is disabled", "the user is enabled"));
    parts.extend(describe_flag(
        access.nopass,
        "the user requires a password",
        "the user accepts any password",
    ));
    parts.extend(describe_flag(access.skips_sanitizing, PAYLOADS_CHECKED, PAYLOADS_UNCHECKED));
    parts.extend(commands(&access.lost).map(|commands| format!("the user may also run {commands}")));
    parts.extend(scope(&access.lost, &[]).map(|scope| format!("the user may also use {scope}")));
    parts.extend(commands(&access.gained).map(|commands| format!("the user may not run {commands}")));
    parts.extend(scope(&access.gained, &[]).map(|scope| format!("the user lacks {scope}")));
    if access.changes_passwords() {
        parts.push("the user's passwords differ".to_owned());
    }
    parts
}

/// Advice on how to keep the permissions that a new version takes away. `None` if none are lost, or one belongs in a
/// selector.
pub(super) fn prevention(lost: &[AclRule]) -> Option<String> {
    if lost.is_empty() || lost.iter().any(|rule| matches!(rule, AclRule::Selector(_))) {
        return None;
    }
    // Never advise `allchannels`: with it, a user can send sentinels to another primary. That also matters without
    // sentinels, because they may be added later.
    let rules = join_rules(lost.iter().filter(|rule| **rule != AclRule::AllChannels));
    let mut parts = Vec::new();
    if !rules.is_empty() {
        parts.push(format!("`{rules}`"));
    }
    if lost.contains(&AclRule::AllChannels) {
        parts.push("the channels that the user needs, such as `&orders:*`,".to_owned());
    }
    Some(format!("to prevent this, add {} to the user's rules", parts.join(" and ")))
}

/// `flag` is the new value of a flag, or `None` if the flag does not change.
fn describe_flag(flag: Option<bool>, if_true: &str, if_false: &str) -> Option<String> {
    Some(if flag? { if_true } else { if_false }.to_owned())
}

/// The first commands among the rules, and how many more there are.
fn commands(rules: &[AclRule]) -> Option<String> {
    let mut names = Vec::new();
    for rule in rules {
        match rule {
            AclRule::Command { name, sub: Some(sub), .. } => names.push(format!("{name}|{sub}")),
            AclRule::Command { name, sub: None, .. } => names.push(name.clone()),
            AclRule::Category { name, .. } => names.push(format!("@{name}")),
            _ => {}
        }
    }
    match names.len() {
        0 => None,
        1..=MAX_LISTED_COMMANDS => Some(names.join(", ")),
        count => Some(format!(
            "{} and {} more",
            names[..MAX_LISTED_COMMANDS].join(", "),
            count - MAX_LISTED_COMMANDS
        )),
    }
}

/// Lists the keys, channels, databases and selectors among `rules`, such as `all keys except ~a:*`. `None` if there
/// are none.
fn scope(rules: &[AclRule], except: &[AclRule]) -> Option<String> {
    let names: Vec<String> = rules.iter().filter_map(describe_scope_rule).collect();
    if names.is_empty() {
        return None;
    }
    let names = names.join(", ");
    Some(if except.is_empty() { names } else { format!("{names} except {}", join_rules(except)) })
}

/// `None` for a rule about commands.
fn describe_scope_rule(rule: &AclRule) -> Option<String> {
    match rule {
        AclRule::Command { .. } | AclRule::Category { .. } => None,
        AclRule::AllKeys => Some("all keys".to_owned()),
        AclRule::AllChannels => Some("all channels".to_owned()),
        AclRule::AllDatabases => Some("all databases".to_owned()),
        rule => rule_text(rule),
    }
}

/// The number of passwords, followed by their references if a spec has them. `None` if there are no passwords.
fn passwords(passwords: &[Password]) -> Option<String> {
    if passwords.is_empty() {
        return None;
    }
    let references: Vec<String> = passwords
        .iter()
        .filter_map(|password| Some(password.reference.as_ref()?.secret.to_string()))
        .collect();
    let count = pluralize(passwords.len(), "password");
    Some(if references.is_empty() { count } else { format!("{count} ({})", references.join(", ")) })
}
