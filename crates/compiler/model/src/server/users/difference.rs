//! How the users of two servers differ. Each version reorders and merges rules in its own way, so their effects are
//! compared, not their text.
//!
//! A *selector* is a set of commands together with the keys, channels and databases that they may use, which are its
//! *scope*. Each user has a root selector, and from Redis 7.0 on may have more in parentheses. A *dialect* is how one
//! server version reads rules.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_servers::text::acl::AclRule;

use super::across_versions::commands_beyond;
use super::permissions::split_command;
use super::{AclSelector, Password, User, Users, UsersOrigin};
use crate::spec::UserPassword;

/// A user that is not the same on two servers, or may not be.
#[derive(Debug, Clone)]
pub enum UserDifference<'u> {
    Added {
        name: &'u str,
        new: &'u User,
    },
    Removed {
        name: &'u str,
        old: &'u User,
    },
    Changed {
        name: &'u str,
        old: &'u User,
        new: &'u User,
        access: Box<AccessDifference>,
    },
    /// The user's passwords cannot be compared, because the value of `password` is not available. The rest of the user
    /// was compared.
    UnknownPassword {
        name: &'u str,
        new: &'u User,
        password: &'u UserPassword,
    },
    /// The user's rules could not be read. If `name` is `None`, there may be more users than were read.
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
    /// Whether it is disabled before and after, so that its rules concern no client.
    pub stays_off: bool,
    /// What only the new user may do, as the rules that would grant it: commands, patterns, databases and selectors.
    pub gained: Vec<AclRule>,
    /// What only the old user may do, in the same form.
    pub lost: Vec<AclRule>,
    /// The narrower patterns and databases that remain of lost ones, such as `~a:*` after `~*` is lost.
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
    let [before, after] = [old, new].map(|users| users.iter().collect::<BTreeMap<_, _>>());
    let names: BTreeSet<&str> = before.keys().chain(after.keys()).copied().collect();
    for name in names {
        match (before.get(name).copied(), after.get(name).copied()) {
            (Some(Err(reason)), _) | (_, Some(Err(reason))) => {
                differences.push(UserDifference::Unknown { name: Some(name), reason });
            }
            (Some(Ok(old)), Some(Ok(new))) => {
                differences.extend(compare_accounts(name, old, new, &is_blocked));
            }
            (None, Some(Ok(account))) if old.incomplete_reason().is_none() => {
                differences.push(UserDifference::Added { name, new: account });
            }
            (Some(Ok(account)), None) if new.incomplete_reason().is_none() => {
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
    old: &'u User,
    new: &'u User,
    is_blocked: &IsBlocked<'_>,
) -> Vec<UserDifference<'u>> {
    let mut access = AccessDifference {
        enabled: new_if_changed(old.permissions().enabled, new.permissions().enabled),
        nopass: new_if_changed(old.permissions().nopass, new.permissions().nopass),
        skips_sanitizing: new_if_changed(old.skips_sanitizing(), new.skips_sanitizing()),
        opens: new.is_open() && !old.is_open(),
        gained: only_in(new, old, is_blocked),
        lost: only_in(old, new, is_blocked),
        ..AccessDifference::default()
    };
    if !access.lost.is_empty() {
        access.kept = narrowed_scope(&old.permissions().root, &new.permissions().root, &access.lost);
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
    if let Some(password) = unknown_password {
        differences.push(UserDifference::UnknownPassword { name, new, password });
    }
    differences
}

fn new_if_changed(old: bool, new: bool) -> Option<bool> {
    (old != new).then_some(new)
}

/// A password that prevents the comparison: it is only known by reference, while another one is only known by hash.
fn incomparable_password<'u>(old: &'u User, new: &'u User) -> Option<&'u UserPassword> {
    let mut all = old.passwords.iter().chain(&new.passwords);
    if all.clone().all(|password| password.reference.is_some()) {
        return None;
    }
    all.find(|password| password.hash.is_none())?.reference.as_ref()
}

fn passwords_only_in(account: &User, other: &User) -> Vec<Password> {
    let mut passwords = account.passwords.clone();
    passwords.retain(|password| !other.passwords.iter().any(|other| is_same_password(password, other)));
    passwords
}

/// Compares by hash if both are known, and otherwise by reference.
fn is_same_password(a: &Password, b: &Password) -> bool {
    match (&a.hash, &b.hash) {
        (Some(a), Some(b)) => a == b,
        _ => a.reference == b.reference,
    }
}

/// The rules for what `account` may do and `other` may not. The root selector is compared rule by rule. A selector in
/// parentheses is reported as a whole.
fn only_in(account: &User, other: &User, is_blocked: &IsBlocked<'_>) -> Vec<AclRule> {
    let mut rules = Vec::new();
    let root = &account.permissions().root;
    if !is_covered_by(root, other, is_blocked) {
        rules = missing_rules(root, &other.permissions().root, is_blocked);
    }
    for (written, selector) in written_selectors(account) {
        if is_covered_by(selector, other, is_blocked) {
            continue;
        }
        rules.push(match written_selectors(other).find(|(other_written, _)| *other_written == written) {
            // Both have the same text, but their versions read it differently. Report only that difference.
            Some((_, same)) => AclRule::Selector(missing_rules(selector, same, is_blocked)),
            None => written.clone(),
        });
    }
    rules
}

/// Whether one selector of `account` allows everything that `selector` does. A command must be allowed by one selector as
/// a whole, but it does not matter by which.
fn is_covered_by(selector: &AclSelector, account: &User, is_blocked: &IsBlocked<'_>) -> bool {
    account.permissions().all_selectors().any(|other| missing_rules(selector, other, is_blocked).is_empty())
}

/// The rules for what `selector` allows and `other` does not.
fn missing_rules(selector: &AclSelector, other: &AclSelector, is_blocked: &IsBlocked<'_>) -> Vec<AclRule> {
    let mut rules = missing_commands(selector, other, is_blocked);
    // Names outside the catalog are only comparable within one version, because another version may know them.
    if selector.dialect().is_same_version(other.dialect()) {
        rules.extend(selector.unknown_grants_beyond(other));
    }
    rules.extend(missing_scope(selector, other));
    rules
}

/// The selectors in parentheses that are in effect, each with its rule.
fn written_selectors(account: &User) -> impl Iterator<Item = (&AclRule, &AclSelector)> {
    let rules: Vec<&AclRule> =
        account.plain_rules().filter(|rule| matches!(rule, AclRule::Selector(_))).collect();
    // `clearselectors` or `reset` may have dropped the earliest ones.
    let cleared = rules.len().saturating_sub(account.permissions().selectors.len());
    rules.into_iter().skip(cleared).zip(&account.permissions().selectors)
}

/// A `+command` rule for each command that `selector` allows and `other` does not.
fn missing_commands(selector: &AclSelector, other: &AclSelector, is_blocked: &IsBlocked<'_>) -> Vec<AclRule> {
    // Within one version, the two sets of commands can be compared directly. Across versions, only the commands
    // that both have count.
    let candidates: BTreeSet<String> = if selector.dialect().is_same_version(other.dialect()) {
        other.missing_commands(selector).collect()
    } else {
        commands_beyond(selector, other)
            .into_iter()
            .map(str::to_owned)
            .chain(selector.first_arguments())
            .collect()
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

/// The keys, channels and databases of `selector` that `other` lacks.
fn missing_scope(selector: &AclSelector, other: &AclSelector) -> Vec<AclRule> {
    let mut rules = missing_keys(selector, other);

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
        (Some(databases), Some(others)) if !databases.is_subset(others) => {
            rules.push(AclRule::Databases(databases.difference(others).copied().collect()));
        }
        _ => {}
    }
    rules
}

/// The key patterns of `selector` that `other` lacks.
fn missing_keys(selector: &AclSelector, other: &AclSelector) -> Vec<AclRule> {
    let other_keys = key_patterns(other);
    let mut rules = Vec::new();
    for (pattern, access) in key_patterns(selector) {
        if other_keys.get(pattern).is_some_and(|same| same.includes(access)) {
            continue;
        }
        let granted: Vec<KeyAccess> = other_keys
            .iter()
            .filter(|(wider, _)| includes_pattern(wider, pattern))
            .map(|(_, granted)| *granted)
            .collect();
        // A command that reads and writes a key needs one pattern that allows both.
        if granted.iter().any(|granted| granted.includes(access)) {
            continue;
        }
        let missing = KeyAccess {
            read: access.read && !granted.iter().any(|granted| granted.read),
            write: access.write && !granted.iter().any(|granted| granted.write),
        };
        // If separate patterns allow reading and writing, only the combination is missing.
        rules.push(key_rule(pattern, if missing.read || missing.write { missing } else { access }));
    }
    rules
}

/// What remains of the `lost` keys, channels and databases: the parts of `new` that are inside a lost rule. If `~*`
/// becomes `~a:*`, then `~*` is lost and `~a:*` remains.
fn narrowed_scope(old: &AclSelector, new: &AclSelector, lost: &[AclRule]) -> Vec<AclRule> {
    let old_keys = key_patterns(old);
    let mut kept = Vec::new();
    for (pattern, access) in key_patterns(new) {
        if !old_keys.contains_key(pattern) && lost.iter().any(|rule| rule_includes_pattern(rule, pattern)) {
            kept.push(key_rule(pattern, access));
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

/// What a key pattern allows.
#[derive(Clone, Copy, Default)]
struct KeyAccess {
    read: bool,
    write: bool,
}

impl KeyAccess {
    fn includes(self, other: KeyAccess) -> bool {
        (self.read || !other.read) && (self.write || !other.write)
    }
}

const ALL_KEYS: &[u8] = b"*";

/// The key patterns of a selector. Several rules for one pattern are merged, as servers do.
fn key_patterns(selector: &AclSelector) -> BTreeMap<&[u8], KeyAccess> {
    if selector.all_keys {
        return BTreeMap::from([(ALL_KEYS, KeyAccess { read: true, write: true })]);
    }
    let mut patterns = BTreeMap::<&[u8], KeyAccess>::new();
    for (read, write, pattern) in &selector.keys {
        let access = patterns.entry(pattern).or_default();
        access.read |= *read;
        access.write |= *write;
    }
    patterns
}

fn key_rule(pattern: &[u8], KeyAccess { read, write }: KeyAccess) -> AclRule {
    if pattern == ALL_KEYS && read && write {
        AclRule::AllKeys
    } else {
        AclRule::KeyPattern { read, write, pattern: pattern.to_vec() }
    }
}

fn rule_includes_pattern(rule: &AclRule, pattern: &[u8]) -> bool {
    match rule {
        AclRule::AllKeys => true,
        AclRule::KeyPattern { pattern: wider, .. } => includes_pattern(wider, pattern),
        _ => false,
    }
}

/// Whether `wider` certainly matches all keys that `pattern` does. Only the common form `prefix*` is recognized.
fn includes_pattern(wider: &[u8], pattern: &[u8]) -> bool {
    if wider == pattern {
        return true;
    }
    let Some(prefix) = wider.strip_suffix(b"*") else { return false };
    let has_wildcards = prefix.iter().any(|byte| b"*?[\\".contains(byte));
    !has_wildcards && pattern.starts_with(prefix)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use cachewright_servers::catalog::Engine;
    use cachewright_servers::text::acl::{read_rules, write_rule};

    use super::super::AclDialect;
    use super::*;

    /// A Redis server with the user `app`, which has these rules.
    fn users(version: &str, rules: &str) -> Users {
        let dialect = AclDialect::new(Engine::Redis, version.parse().unwrap(), None);
        let span = cachewright_diagnostic::Span::default();
        let rules = read_rules(rules)
            .without_spans()
            .into_iter()
            .map(|rule| cachewright_diagnostic::Spanned::new(rule, span));
        let user = crate::users::User::from_rules(
            cachewright_diagnostic::Spanned::new("app".to_owned(), span),
            rules,
            dialect,
            &mut |_, _, _| None,
        );
        Users::new(
            crate::users::UsersOrigin::Declared(None),
            [user, crate::users::User::built_in(None, span, dialect)],
        )
    }

    fn rules_text(rules: &[AclRule]) -> String {
        let words = rules.iter().map(|rule| String::from_utf8(write_rule(rule).unwrap()).unwrap());
        words.collect::<Vec<_>>().join(" ")
    }

    /// The gained, the lost and the kept rules.
    fn difference(old: &Users, new: &Users) -> [String; 3] {
        match compare_users(old, new).as_slice() {
            [] => Default::default(),
            [UserDifference::Changed { access, .. }] => {
                [rules_text(&access.gained), rules_text(&access.lost), rules_text(&access.kept)]
            }
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn rules_are_compared_by_their_effect() {
        // The old rules, the new rules, and `[gained, lost, kept]`.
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
        // From 7.0 on, users have no channels by default.
        assert_eq!(upgrade("+get +client|setname"), ["", "&*", ""]);
        assert_eq!(upgrade("~* &* +@all"), ["", "", ""]);
        assert!(upgrade("&* +@read")[1].contains("+memory|stats"));
    }

    #[test]
    fn a_user_that_may_exist_is_not_reported_as_missing() {
        let new = users("7.2.6", "on");
        let dialect = new.get("app").unwrap().dialect;
        // The line `?` cannot be parsed, so it may be that of `app`.
        let listed = [b"user default on nopass ~* &* +@all".to_vec(), b"?".to_vec()];
        let old = Users::from_acl_list(&listed, dialect);
        assert_matches!(compare_users(&old, &new)[..], [UserDifference::Unknown { name: None, .. }]);
    }
}
