//! How the users of two servers differ. Each version reorders and merges rules in its own way, so their effects are
//! compared, not their text.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_servers::catalog::acl;
use cachewright_servers::text::acl::AclRule;

use super::{Account, AclDialect, AclSelector, Password, Users, UsersOrigin};
use crate::spec::UserPassword;

/// A user that is not the same on two servers, or may not be.
#[derive(Debug, Clone)]
pub enum UserDifference<'u> {
    Added {
        name: &'u str,
        new: &'u Account,
    },
    Removed {
        name: &'u str,
        old: &'u Account,
    },
    Changed {
        name: &'u str,
        old: &'u Account,
        new: &'u Account,
        access: Box<AccessDifference>,
    },
    /// Its passwords cannot be compared without the secret of this one. The rest of the user was compared.
    UnknownPassword {
        name: &'u str,
        new: &'u Account,
        password: &'u UserPassword,
    },
    /// Its rules could not be read. Without a name, there may be more users.
    Unknown {
        name: Option<&'u str>,
        reason: &'u str,
    },
}

impl<'u> UserDifference<'u> {
    /// `None` if it can be about any user.
    pub fn name(&self) -> Option<&'u str> {
        match *self {
            UserDifference::Added { name, .. }
            | UserDifference::Removed { name, .. }
            | UserDifference::Changed { name, .. }
            | UserDifference::UnknownPassword { name, .. } => Some(name),
            UserDifference::Unknown { name, .. } => name,
        }
    }
}

/// What changes for the clients of one user. The flags have their new value, or `None` if they stay as they are.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AccessDifference {
    pub enabled: Option<bool>,
    pub nopass: Option<bool>,
    pub skips_sanitizing: Option<bool>,
    /// Whether anyone can log in as the new user, and not as the old one.
    pub opens: bool,
    /// What only the new user may do, as the rules that would grant it: commands, patterns, databases and selectors.
    pub gained: Vec<AclRule>,
    /// What only the old user may do, in the same form.
    pub lost: Vec<AclRule>,
    /// The new patterns and databases that are a part of lost ones, such as `~a:*` of `~*`.
    pub kept: Vec<AclRule>,
    pub added_passwords: Vec<Password>,
    pub removed_passwords: Vec<Password>,
}

impl AccessDifference {
    /// Whether anything but passwords changes.
    pub fn changes_permissions(&self) -> bool {
        [self.enabled, self.nopass, self.skips_sanitizing].iter().any(Option::is_some)
            || !self.gained.is_empty()
            || !self.lost.is_empty()
    }

    pub fn changes_passwords(&self) -> bool {
        !self.added_passwords.is_empty() || !self.removed_passwords.is_empty()
    }

    /// Whether a client that works with the old user can fail with the new one.
    pub fn revokes_access(&self) -> bool {
        // With `nopass`, the removed passwords still work.
        let loses_password = !self.removed_passwords.is_empty() && self.nopass != Some(true);
        self.enabled == Some(false) || self.nopass == Some(false) || loses_password || !self.lost.is_empty()
    }
}

/// The differences in the order of the users' names. Empty if one of the servers has no ACLs.
pub fn compare_users<'u>(old: &'u Users, new: &'u Users) -> Vec<UserDifference<'u>> {
    if old.origin == UsersOrigin::NoAcl || new.origin == UsersOrigin::NoAcl {
        return Vec::new();
    }
    let is_blocked = |name: &str, sub: Option<&str>| {
        [old.service, new.service].into_iter().flatten().any(|service| service.blocks(name, sub))
    };
    let mut differences = Vec::new();
    let names: BTreeSet<&str> = old.accounts.keys().chain(new.accounts.keys()).map(String::as_str).collect();
    for name in names {
        match (old.accounts.get(name), new.accounts.get(name)) {
            (Some(Err(reason)), _) | (_, Some(Err(reason))) => {
                differences.push(UserDifference::Unknown { name: Some(name), reason });
            }
            (Some(Ok(old)), Some(Ok(new))) => {
                differences.extend(compare_accounts(name, old, new, &is_blocked));
            }
            (None, Some(Ok(account))) if old.incomplete.is_none() => {
                differences.push(UserDifference::Added { name, new: account });
            }
            (Some(Ok(account)), None) if new.incomplete.is_none() => {
                differences.push(UserDifference::Removed { name, old: account });
            }
            // It may be among the users that could not be read.
            _ => {}
        }
    }
    if let Some(reason) = old.incomplete_reason().or(new.incomplete_reason()) {
        differences.push(UserDifference::Unknown { name: None, reason });
    }
    differences
}

/// Whether a command or subcommand is blocked for all users, whatever the rules say.
type IsBlocked<'a> = dyn Fn(&str, Option<&str>) -> bool + 'a;

fn compare_accounts<'u>(
    name: &'u str,
    old: &'u Account,
    new: &'u Account,
    is_blocked: &IsBlocked<'_>,
) -> Vec<UserDifference<'u>> {
    let changed = |old: bool, new: bool| (old != new).then_some(new);
    let mut access = AccessDifference {
        enabled: changed(old.permissions.enabled, new.permissions.enabled),
        nopass: changed(old.permissions.nopass, new.permissions.nopass),
        skips_sanitizing: changed(old.skips_sanitizing, new.skips_sanitizing),
        opens: new.is_open() && !old.is_open(),
        gained: only_in(new, old, is_blocked),
        lost: only_in(old, new, is_blocked),
        ..AccessDifference::default()
    };
    if !access.lost.is_empty() {
        access.kept = narrowed_scope(&old.permissions.root, &new.permissions.root, &access.lost);
    }
    let unknown_password = incomparable_password(old, new);
    if unknown_password.is_none() {
        access.added_passwords = passwords_only_in(new, old);
        access.removed_passwords = passwords_only_in(old, new);
    }
    let mut differences = Vec::new();
    if access.changes_permissions() || access.changes_passwords() {
        differences.push(UserDifference::Changed { name, old, new, access: Box::new(access) });
    }
    differences.extend(unknown_password.map(|password| UserDifference::UnknownPassword {
        name,
        new,
        password,
    }));
    differences
}

/// A password that is only known by reference, if another one is only known by hash.
fn incomparable_password<'u>(old: &'u Account, new: &'u Account) -> Option<&'u UserPassword> {
    let mut all = old.passwords.iter().chain(&new.passwords);
    if all.clone().all(|password| password.reference.is_some()) {
        return None;
    }
    all.find(|password| password.hash.is_none())?.reference.as_ref()
}

fn passwords_only_in(account: &Account, other: &Account) -> Vec<Password> {
    let is_same = |a: &Password, b: &Password| match (&a.hash, &b.hash) {
        (Some(a), Some(b)) => a == b,
        _ => a.reference == b.reference,
    };
    let is_missing = |password: &&Password| !other.passwords.iter().any(|other| is_same(password, other));
    account.passwords.iter().filter(is_missing).cloned().collect()
}

/// What `account` may do and `other` may not.
fn only_in(account: &Account, other: &Account, is_blocked: &IsBlocked<'_>) -> Vec<AclRule> {
    let missing = |selector: &AclSelector, other: &AclSelector| {
        let mut rules = missing_commands(selector, other, is_blocked);
        // Another version may know more of them.
        if selector.dialect().is_same_version(other.dialect()) {
            rules.extend(selector.unknown_grants_beyond(other));
        }
        rules.extend(missing_scope(selector, other));
        rules
    };
    // A command must be allowed by one selector as a whole, but it does not matter by which.
    let is_covered = |selector: &AclSelector| {
        other.permissions.all_selectors().any(|other| missing(selector, other).is_empty())
    };
    let root = &account.permissions.root;
    let mut rules = if is_covered(root) { Vec::new() } else { missing(root, &other.permissions.root) };
    for (written, selector) in written_selectors(account).filter(|(_, selector)| !is_covered(selector)) {
        rules.push(match written_selectors(other).find(|(other, _)| *other == written) {
            // Another version reads the same selector in another way.
            Some((_, same)) => AclRule::Selector(missing(selector, same)),
            None => written.clone(),
        });
    }
    rules
}

/// The selectors in parentheses that are in effect, each with its rule.
fn written_selectors(account: &Account) -> impl Iterator<Item = (&AclRule, &AclSelector)> {
    let rules: Vec<&AclRule> =
        account.rules.iter().filter(|rule| matches!(rule, AclRule::Selector(_))).collect();
    // Any before them were cleared.
    let cleared = rules.len().saturating_sub(account.permissions.selectors.len());
    rules.into_iter().skip(cleared).zip(&account.permissions.selectors)
}

fn missing_commands(selector: &AclSelector, other: &AclSelector, is_blocked: &IsBlocked<'_>) -> Vec<AclRule> {
    let candidates: BTreeSet<String> = if selector.dialect().is_same_version(other.dialect()) {
        other.missing_commands(selector).collect()
    } else {
        let shared = shared_commands(selector.dialect(), other.dialect()).map(str::to_owned);
        shared.chain(selector.first_arguments()).collect()
    };
    let mut rules = Vec::new();
    for command in &candidates {
        let (name, sub) = split_command(command);
        if selector.allows(name, sub) && !other.allows(name, sub) && !is_blocked(name, sub) {
            rules.push(AclRule::Command { allow: true, name: name.to_owned(), sub: sub.map(str::to_owned) });
        }
    }
    rules
}

/// The commands that both versions have. One that only comes or goes with a version is no change of permissions.
fn shared_commands(a: AclDialect, b: AclDialect) -> impl Iterator<Item = &'static str> {
    let names = [a, b].into_iter().flat_map(|dialect| {
        let commands = acl::commands(dialect.catalog).iter();
        commands.filter(move |command| command.at(dialect.version).is_some()).map(|command| command.name)
    });
    names.filter(move |command| {
        let (name, sub) = split_command(command);
        let is_comparable = |dialect: &AclDialect| match sub {
            // Its subcommands are compared instead.
            None => !dialect.has_subcommands_of(name),
            Some("help") => false,
            // Before 7.0, a subcommand is just a first argument.
            Some(_) => !dialect.has_subcommands_of(name) || dialect.has_command(name, sub),
        };
        [a, b].iter().all(|dialect| dialect.has_command(name, None) && is_comparable(dialect))
    })
}

fn split_command(command: &str) -> (&str, Option<&str>) {
    command.split_once('|').map_or((command, None), |(name, sub)| (name, Some(sub)))
}

/// The keys, channels and databases of `selector` that `other` lacks.
fn missing_scope(selector: &AclSelector, other: &AclSelector) -> Vec<AclRule> {
    let mut rules = Vec::new();
    let other_keys = key_patterns(other);
    for (pattern, (read, write)) in key_patterns(selector) {
        // A command that reads and writes a key needs one pattern that allows both.
        let allows = |read: bool, write: bool| {
            other_keys.iter().any(|(wider, (may_read, may_write))| {
                (*may_read || !read) && (*may_write || !write) && includes_pattern(wider, pattern)
            })
        };
        if allows(read, write) {
            continue;
        }
        rules.push(match (read && !allows(true, false), write && !allows(false, true)) {
            (false, false) => key_rule(pattern, read, write),
            (read, write) => key_rule(pattern, read, write),
        });
    }
    // PSUBSCRIBE needs the very same pattern, so only `&*` includes another one.
    if selector.all_channels && !other.all_channels {
        rules.push(AclRule::AllChannels);
    } else if !other.all_channels {
        let channels: BTreeSet<&Vec<u8>> = selector.channels.iter().collect();
        let missing = channels.into_iter().filter(|channel| !other.channels.contains(channel));
        rules.extend(missing.cloned().map(AclRule::Channel));
    }
    match (&selector.databases, &other.databases) {
        (None, Some(_)) => rules.push(AclRule::AllDatabases),
        (Some(own), Some(others)) if !own.is_subset(others) => {
            rules.push(AclRule::Databases(own.difference(others).copied().collect()));
        }
        _ => {}
    }
    rules
}

/// What remains of the `lost` keys, channels and databases.
fn narrowed_scope(old: &AclSelector, new: &AclSelector, lost: &[AclRule]) -> Vec<AclRule> {
    let (mut kept, old_keys) = (Vec::new(), key_patterns(old));
    for (pattern, (read, write)) in key_patterns(new) {
        let is_part_of = |lost: &AclRule| match lost {
            AclRule::AllKeys => true,
            AclRule::KeyPattern { pattern: wider, .. } => includes_pattern(wider, pattern),
            _ => false,
        };
        if !old_keys.contains_key(pattern) && lost.iter().any(is_part_of) {
            kept.push(key_rule(pattern, read, write));
        }
    }
    if lost.contains(&AclRule::AllChannels) {
        kept.extend(new.channels.iter().cloned().map(AclRule::Channel));
    }
    if let Some(databases) = &new.databases
        && lost.contains(&AclRule::AllDatabases)
        && !databases.is_empty()
    {
        kept.push(AclRule::Databases(databases.iter().copied().collect()));
    }
    kept
}

/// Each pattern, and whether it allows reading and writing. Servers merge the rules for one pattern too.
fn key_patterns(selector: &AclSelector) -> BTreeMap<&[u8], (bool, bool)> {
    if selector.all_keys {
        return BTreeMap::from([(ALL_KEYS, (true, true))]);
    }
    let mut patterns = BTreeMap::<&[u8], (bool, bool)>::new();
    for (read, write, pattern) in &selector.keys {
        let access = patterns.entry(pattern).or_default();
        *access = (access.0 || *read, access.1 || *write);
    }
    patterns
}

const ALL_KEYS: &[u8] = b"*";

fn key_rule(pattern: &[u8], read: bool, write: bool) -> AclRule {
    if pattern == ALL_KEYS && read && write {
        AclRule::AllKeys
    } else {
        AclRule::KeyPattern { read, write, pattern: pattern.to_vec() }
    }
}

/// Whether `wider` certainly matches all keys that `pattern` does. Only the common form `prefix*` is recognized.
fn includes_pattern(wider: &[u8], pattern: &[u8]) -> bool {
    let is_literal = |prefix: &[u8]| !prefix.iter().any(|byte| b"*?[\\".contains(byte));
    wider == pattern
        || wider.strip_suffix(b"*").is_some_and(|prefix| is_literal(prefix) && pattern.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use cachewright_servers::catalog::Engine;
    use cachewright_servers::text::acl::{read_rules, write_rule};

    use super::*;

    fn users(version: &str, rules: &str) -> Users {
        let dialect = AclDialect::new(Engine::Redis, version.parse().unwrap(), None);
        Users::from_rules([("app".to_owned(), read_rules(rules).without_spans())].into(), None, dialect)
    }

    /// The gained, the lost and the kept rules.
    fn difference(old: &Users, new: &Users) -> [String; 3] {
        let text = |rules: &Vec<AclRule>| {
            let words = rules.iter().map(|rule| String::from_utf8(write_rule(rule).unwrap()).unwrap());
            words.collect::<Vec<_>>().join(" ")
        };
        match compare_users(old, new).as_slice() {
            [] => Default::default(),
            [UserDifference::Changed { access, .. }] => {
                [&access.gained, &access.lost, &access.kept].map(text)
            }
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn rules_are_compared_by_their_effect() {
        for (old, new, expected) in [
            ("~a ~b +get +set", "+set ~b +get ~a", ["", "", ""]),
            ("%R~a %W~a", "~a", ["", "", ""]),
            ("+@read -get", "-get +@read", ["+get", "", ""]),
            ("+select|0", "+select|0 +select|1", ["+select|1", "", ""]),
            ("+graph.query", "+graph.delete +@graph", ["+graph.delete +@graph", "+graph.query", ""]),
            ("+@all", "+@all -graph.delete", ["", "+graph.delete", ""]),
            ("+graph.query -@all", "+graph.query -graph.query", ["", "", ""]),
            ("~a:b:*", "~a:*", ["~a:*", "", ""]),
            ("~*", "~a:*", ["", "~*", "~a:*"]),
            ("~a", "%R~a", ["", "%W~a", ""]),
            ("~a:b", "%R~a:* %W~a*", ["%W~a* %R~a:*", "~a:b", ""]),
            ("~a?", "~a?*", ["~a?*", "~a?", ""]),
            ("&a:b", "&a:*", ["&a:*", "&a:b", ""]),
            ("(~a +get) (~b +set)", "(~b +set) (~a +get)", ["", "", ""]),
            ("(~a +get)", "(~a +get +set)", ["(~a +get +set)", "", ""]),
            ("(~x +del) clearselectors (~a +get)", "", ["", "(~a +get)", ""]),
            ("~a +get (~b +set)", "~b +set (~a +get)", ["", "", ""]),
        ] {
            assert_eq!(difference(&users("7.2.6", old), &users("7.2.6", new)), expected, "{old} -> {new}");
        }
    }

    #[test]
    fn each_side_is_read_by_its_own_version() {
        let upgrade = |rules| difference(&users("6.2.14", rules), &users("7.2.6", rules));
        assert_eq!(upgrade("+get +client|setname"), ["", "&*", ""]);
        assert_eq!(upgrade("~* &* +@all"), ["", "", ""]);
        assert!(upgrade("&* +@read")[1].contains("+memory|stats"));
    }

    #[test]
    fn a_user_that_may_exist_is_not_reported_as_missing() {
        let new = users("7.2.6", "on");
        let dialect = new.get("app").unwrap().dialect;
        let listed = [b"user default on nopass ~* &* +@all".to_vec(), b"?".to_vec()];
        let old = Users::from_acl_list(&listed, dialect);
        assert!(matches!(compare_users(&old, &new)[..], [UserDifference::Unknown { name: None, .. }]));
    }
}
