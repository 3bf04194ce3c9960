//! ACL users: combines the declared users with those for replication, Sentinel and drift. This module reads and
//! checks rules for each version, computes the resulting rights, and derives rights from the topology. It does not
//! write ACL files.

mod derived;
mod judge;
mod keyspaces;
mod problem;
mod rights;
mod rules;
#[cfg(test)]
mod tests;

use crate::diagnostic::{At, Diagnostic, Diagnostics, Sources, Span, builtin};
use crate::servers::catalog::{Target, acl};
use crate::servers::text::acl::{AclRule, write_acl_line};
use crate::spec::{Named, SecretRef, UserPassword, UserSpec};

use super::keyspace::{Grant, Keyspace};
use super::origin::Derivation;
use super::topology::{Login, User};
pub use derived::{observer_rules, replication_rules, sentinel_observer_rules, sentinel_rules};
pub use judge::{Judged, judge, password_hash};
pub use keyspaces::Needs;
pub use problem::AclProblem;
pub use rights::{Access, Rights, rights};

/// The user of connections without a login.
const DEFAULT: &str = "default";

/// What the users of a deployment are derived from.
#[derive(Debug, Clone, Copy)]
pub struct UserSources<'a> {
    /// The declared users.
    pub declared: &'a Named<UserSpec>,
    /// The keyspaces of all deployments.
    pub keyspaces: &'a [Keyspace],
    /// The user that replicas log in as.
    pub replication: Option<&'a Login>,
    /// The user that the sentinels log in as.
    pub sentinel: Option<&'a Login>,
    /// The user that drift logs in as.
    pub observer: Option<&'a Login>,
    /// Whether the observer may sample keys.
    pub samples: bool,
    /// Whether the servers are nodes of a cluster.
    pub in_cluster: bool,
    /// Engine, versions and build.
    pub target: &'a Target,
    /// The value of `acl-pubsub-default`: true for `allchannels`, `None` if it is not set.
    pub channels_open: Option<bool>,
    /// The password of the default user.
    pub requirepass: Option<&'a At<SecretRef>>,
    /// The deployment's name, for findings.
    pub deployment: &'a str,
    /// The texts of the spec.
    pub sources: &'a Sources,
}

/// The users by name. Empty if there are neither declared users nor credentials with a user: servers then only have
/// their built-in default user with all rights.
///
/// If users are declared but `default` is not, it is `off`. If the only users are those that servers log in as,
/// `default` stays as it is without an ACL file: it has all rights, with the password from `requirepass` if there is
/// one. Rules that a server refuses are reported and left out.
pub fn users(from: &UserSources<'_>, findings: &mut Diagnostics) -> Vec<User> {
    let mut found = Diagnostics::default();
    let derived = derived_users(from, &mut found);
    let mut users = Vec::new();
    for (name, spec) in from.declared.iter() {
        let passwords = spec.value.passwords.as_ref().map(|list| list.value.0.clone()).unwrap_or_default();
        let rules = vec![state(&spec.value, name.span)];
        let mut user = User::new(name.clone(), passwords, rules, None);
        match (derived.iter().find(|derived| derived.name.value == name.value), &spec.value.rules) {
            (Some(derived), None) => merge(&mut user, derived),
            (Some(derived), Some(rules)) => {
                user.complete = false;
                found.push(by_hand(derived, rules.span));
            }
            (None, Some(_)) => {
                let before = found.len();
                user.rules.extend(rules::read(from, name, &spec.value, &mut found));
                user.complete = found.len() == before;
            }
            (None, None) => {
                let grants = Grant::all(spec, from.deployment, from.keyspaces);
                let is_known =
                    |name: &At<String>| grants.iter().any(|grant| grant.keyspace.name.value == name.value);
                user.complete = spec.keyspace_names().all(is_known);
                user.rules.extend(keyspaces::rules(&grants, from.target, from.in_cluster));
            }
        }
        users.push(user);
    }
    users.extend(derived.into_iter().filter(|derived| !from.declared.declares(&derived.name.value)));
    if let Some(first) = users.first().filter(|_| !from.declared.declares(DEFAULT)) {
        let span = first.name.span;
        if from.declared.is_empty() {
            // If replicas log in as the default user, their password becomes its password (`derived::shared` in
            // lowering).
            let shown = from.replication.filter(|login| login.user.is_none()).map(|login| &login.password);
            users.push(open_default(from.target, from.requirepass.or(shown), span));
        } else {
            users.push(closed_default(span));
            found.extend(logins_as_default(from, span));
        }
    }
    users.sort_by(|a, b| a.name.value.cmp(&b.name.value));
    for finding in found {
        findings.push(finding.of(from.deployment));
    }
    users
}

fn plain(password: &At<SecretRef>) -> At<UserPassword> {
    At::new(password.value.clone().into(), password.span)
}

fn closed_default(span: Span) -> User {
    let name = At::new(DEFAULT.to_owned(), span);
    let rules = vec![At::new(AclRule::Off, span)];
    User::new(name, Vec::new(), rules, Some(Derivation::Users))
}

/// The users of sentinels: the observer, and the default user as it is without an ACL file.
pub fn sentinel_users(
    observer: &Login,
    target: &Target,
    requirepass: Option<&At<SecretRef>>,
    findings: &mut Diagnostics,
) -> Vec<User> {
    let Some(user) = derived_user(observer, Derivation::Observer, sentinel_observer_rules(), findings) else {
        return Vec::new();
    };
    let mut users = vec![open_default(target, requirepass, user.name.span), user];
    users.sort_by(|a, b| a.name.value.cmp(&b.name.value));
    users
}

/// The default user as it is without an ACL file. It must be in the file, because otherwise the server leaves it
/// open, even with `requirepass` (measured from 6.0.20 to 9.1.2).
fn open_default(target: &Target, requirepass: Option<&At<SecretRef>>, span: Span) -> User {
    let mut rules = vec![AclRule::On];
    let passwords: Vec<_> = requirepass.map(plain).into_iter().collect();
    if passwords.is_empty() {
        rules.push(AclRule::NoPass);
    }
    rules.push(AclRule::AllKeys);
    if derived::has_channels(target.versions.first) {
        rules.push(AclRule::AllChannels);
    }
    rules.push(AclRule::AllCommands);
    let rules = rules.into_iter().map(|rule| At::new(rule, span)).collect();
    let name = At::new(DEFAULT.to_owned(), span);
    User::new(name, passwords, rules, Some(Derivation::Users))
}

/// Reports servers that would log in as the default user although it is off.
fn logins_as_default(from: &UserSources<'_>, users: Span) -> Vec<Diagnostic> {
    let logins =
        [(from.replication, "replicas log", "replication"), (from.sentinel, "the sentinels log", "auth")];
    let named = |login: &Login| login.user.as_ref().is_some_and(|user| user.value != DEFAULT);
    let refused = logins.into_iter().filter_map(|(login, who, key)| Some((login?, who, key)));
    refused
        .filter(|(login, ..)| !named(login))
        .map(|(login, who, key)| {
            let title = format!("{who} in as the default user, which is off");
            Diagnostic::new(builtin::CONTRADICTORY_SETTINGS, login.password.span, title)
                .related(users, "declaring users turns the default user off")
                .help(format!(
                    "set a user in `{key}` (its rights are derived), or declare the user `default`"
                ))
        })
        .collect()
}

fn state(spec: &UserSpec, name: Span) -> At<AclRule> {
    let on = spec.enabled.as_ref().is_none_or(|enabled| enabled.value);
    let span = spec.enabled.as_ref().map_or(name, |enabled| enabled.span);
    At::new(if on { AclRule::On } else { AclRule::Off }, span)
}

/// The users that replicas and sentinels log in as; a single one if both use the same name. No rights are derived for
/// the default user.
fn derived_users(from: &UserSources<'_>, findings: &mut Diagnostics) -> Vec<User> {
    let target = from.target;
    let (engine, version) = (target.engine, target.versions.first);
    let wanted = [
        (from.replication, Derivation::Replication, replication_rules(engine, version)),
        (from.sentinel, Derivation::SentinelAuth, sentinel_rules(engine, version)),
        (from.observer, Derivation::Observer, observer_rules(version, from.in_cluster, from.samples)),
    ];
    let mut users: Vec<User> = Vec::new();
    for (login, derivation, rules) in wanted {
        let Some(user) = login.and_then(|login| derived_user(login, derivation, rules, findings)) else {
            continue;
        };
        match users.iter_mut().find(|other| other.name.value == user.name.value) {
            Some(other) => merge(other, &user),
            None => users.push(user),
        }
    }
    users
}

/// The user of a login, with derived rights; `None` for the default user, which has its own.
fn derived_user(
    login: &Login,
    derivation: Derivation,
    rules: Vec<AclRule>,
    findings: &mut Diagnostics,
) -> Option<User> {
    let name = login.user.as_ref()?;
    if name.value == DEFAULT {
        if derivation == Derivation::Observer {
            let title = "the observer cannot be the default user";
            let finding = Diagnostic::new(builtin::CONTRADICTORY_SETTINGS, name.span, title);
            findings.push(finding.help("use another user: it gets exactly the rights that it needs"));
        }
        return None;
    }
    if let Err(error) = write_acl_line(&name.value, &[]) {
        let title = "this is not a valid user name";
        findings.push(Diagnostic::new(builtin::UNREPRESENTABLE, name.span, title).note(error.to_string()));
        return None;
    }
    let rules = std::iter::once(AclRule::On).chain(rules).map(|rule| At::new(rule, name.span)).collect();
    Some(User::new(name.clone(), vec![plain(&login.password)], rules, Some(derivation)))
}

/// Adds the passwords and rights of a user to another one with the same name, except the first rule (`on`).
fn merge(user: &mut User, more: &User) {
    for password in &more.passwords {
        if !user.passwords.iter().any(|known| known.value == password.value) {
            user.passwords.push(password.clone());
        }
    }
    for rule in more.rules.iter().skip(1) {
        // Both begin with `resetchannels`. Repeating it would remove the channel of the other.
        if !user.rules.iter().any(|known| known.value == rule.value) {
            user.rules.push(rule.clone());
        }
    }
    user.derived = user.derived.or(more.derived);
}

fn by_hand(derived: &User, rules: Span) -> Diagnostic {
    let (who, key) = match derived.derived {
        Some(Derivation::SentinelAuth) => ("the sentinels log", "auth"),
        Some(Derivation::Observer) => ("drift logs", "observer"),
        _ => ("replicas log", "replication"),
    };
    let name = &derived.name.value;
    Diagnostic::new(
        builtin::DERIVED_BY_HAND,
        rules,
        format!("the rules of `{name}` are derived: {who} in as it"),
    )
    .related(derived.name.span, format!("`{key}` names it here"))
    .help("remove `rules`, or move them to another user")
}

/// Whether new users can use all channels on the first of a deployment's versions.
fn channels_open(from: &UserSources<'_>) -> bool {
    let known = acl::behaviour(from.target, from.target.versions.first);
    from.channels_open.unwrap_or_else(|| known.is_some_and(|behaviour| behaviour.channels_open))
}
