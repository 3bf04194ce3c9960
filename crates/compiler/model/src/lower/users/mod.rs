//! Builds the ACL users of a deployment.
//!
//! A user is *declared* if the spec lists it under `users`. It is *derived* if replicas, sentinels, `drift`, the
//! backup job or the proxy log in as it, so that its rules are generated. A user can be both, to give a derived user more
//! passwords.

mod derived;
mod from_spec;
mod isolation;
mod keyspaces;
mod rules;
mod status_keys;
#[cfg(test)]
mod tests;

use cachewright_diagnostic::{Diagnostic, Diagnostics, Sources, Span, Spanned, builtin};
use cachewright_servers::catalog::{Target, Version};
use cachewright_servers::text::acl::{AclRule, write_acl_line};

use self::derived::observer_rules;
pub use self::derived::{replication_rules, sentinel_rules};
pub use self::keyspaces::RequiredPermissions;
pub use self::rules::{RuleContext, keep_valid};
use crate::spec::{NameMap, Platform, SecretRef, UserPassword, UserSpec};
use crate::users::{AclDialect, DEFAULT_USER, Password, User};
use crate::{BACKUP_USER, Backup, Derivation, Grant, Keyspace, Login};

/// What the users of a deployment are derived from.
#[derive(Debug, Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(super) struct UserInputs<'a> {
    pub declared_users: &'a NameMap<UserSpec>,
    /// The keyspaces of all deployments.
    pub keyspaces: &'a [Keyspace],
    /// The user that replicas log in as.
    pub replication: Option<&'a Login>,
    /// The user that replicas log in as with their certificate.
    pub certificate_user: Option<&'a Spanned<String>>,
    /// The user that the sentinels log in as.
    pub sentinel_auth: Option<&'a Login>,
    /// The user that the `drift` command logs in as.
    pub observer: Option<&'a Login>,
    /// Its user is [`BACKUP_USER`].
    pub backup: Option<&'a Backup>,
    /// The user that the checks of the proxy log in as.
    pub proxy: Option<&'a Login>,
    /// Whether the observer may sample keys.
    pub samples_keys: bool,
    pub platform: Platform,
    pub in_cluster: bool,
    /// Whether sentinels monitor the servers.
    pub is_watched: bool,
    pub has_aof: bool,
    pub target: &'a Target,
    /// That of the oldest target version.
    pub dialect: AclDialect,
    /// The password of the default user.
    pub requirepass: Option<&'a Spanned<SecretRef>>,
    /// The deployment's name, for diagnostics.
    pub deployment: &'a str,
    pub sources: &'a Sources,
}

/// The users by name. Empty if there are neither declared users nor credentials with a user: servers then only have
/// their built-in default user with all permissions.
///
/// If users are declared but `default` is not, it is `off`. If the only users are those that servers log in as,
/// `default` stays as it is without an ACL file: it has all permissions, with the password from `requirepass` if there
/// is one. Rules that a server rejects are reported and left out.
pub(super) fn users(inputs: &UserInputs<'_>, diagnostics: &mut Diagnostics) -> Vec<User> {
    let mut user_diagnostics = Diagnostics::default();
    let derived = derived_users(inputs, &mut user_diagnostics);
    let mut users = Vec::new();
    for (name, spec) in inputs.declared_users.iter() {
        let derived_namesake = derived.iter().find(|derived| derived.name.value == name.value);
        users.push(declared_user(name, spec, derived_namesake, inputs, &mut user_diagnostics));
    }
    isolation::hide_key_names(&mut users, inputs);
    users.extend(derived.into_iter().filter(|derived| !inputs.declared_users.declares(&derived.name.value)));

    // Once there is any user, `default` must be listed too. It has no place in the spec, so it borrows the span of
    // the first user.
    if !inputs.declared_users.declares(DEFAULT_USER)
        && let Some(first) = users.first()
    {
        let span = first.name.span;
        if inputs.declared_users.is_empty() {
            // If replicas log in as the default user, the replication password is also the default user's password
            // (`derived::shared` in lowering).
            let replica_password =
                inputs.replication.filter(|login| login.is_default_user()).map(|login| &login.password);
            // It must be in the file: otherwise the server leaves it open, even with `requirepass` (measured from 6.0.20
            // to 9.1.2).
            let password = inputs.requirepass.or(replica_password).map(plain_password);
            users.push(User::built_in(password, span, inputs.dialect));
        } else {
            users.push(disabled_default_user(inputs, span));
            user_diagnostics.extend(check_default_user_logins(inputs, span));
        }
    }

    status_keys::grant(&mut users, inputs);
    users.sort_by(|a, b| a.name.value.cmp(&b.name.value));
    // A managed service lacks some commands, so generated rules must not name them.
    for user in users.iter_mut().filter(|user| user.derived_from.is_some()) {
        user.rules.retain(|rule| !is_blocked(rule, inputs.platform));
    }
    for diagnostic in user_diagnostics {
        diagnostics.push(diagnostic.owned_by(inputs.deployment));
    }
    users
}

/// A user of the spec. `derived` is set if replicas, sentinels, `drift` or the backup job also log in under its name.
fn declared_user(
    name: &Spanned<String>,
    spec: &UserSpec,
    derived: Option<&User>,
    inputs: &UserInputs<'_>,
    diagnostics: &mut Diagnostics,
) -> User {
    let passwords = spec
        .password
        .as_ref()
        .map_or_default(|passwords| passwords.0.iter().cloned().map(Password::from).collect());
    let mut user =
        User::new(name.clone(), passwords, vec![enabled_rule(spec, name.span)], None, inputs.dialect);
    user.rules_span = spec.rules.as_ref().map_or(name.span, |rules| rules.span);
    user.general_library_span =
        spec.libraries().find(|library| library.is_general()).map(|library| library.span);
    user.keyspace_spans = spec.keyspace_names().map(|name| name.span).collect();
    // The rules of a derived user are generated, so the spec must not have any.
    if let (Some(derived), Some(rules)) = (derived, &spec.rules) {
        user.rules_valid = false;
        diagnostics.push(explicit_rules_conflict(derived, rules.span));
        return user;
    }
    add_application_rules(&mut user, spec, inputs, diagnostics);
    if let Some(derived) = derived {
        merge(&mut user, derived);
    }
    user
}

/// Adds the rules for a user's keyspaces and libraries, followed by its own.
fn add_application_rules(
    user: &mut User,
    spec: &UserSpec,
    inputs: &UserInputs<'_>,
    diagnostics: &mut Diagnostics,
) {
    let grants = Grant::all(spec, inputs.deployment, inputs.keyspaces);
    let derived = keyspaces::rules(&grants, spec.libraries(), inputs);
    user.rules.extend(derived.into_iter().filter(|rule| !is_blocked(rule, inputs.platform)));

    let errors_before = diagnostics.len();
    // Servers reject a key pattern after `~*`, so it is left out unless the keys were reset in between.
    let mut has_all_keys = user.rules.iter().any(|rule| rule.value == AclRule::AllKeys);
    for rule in rules::parse_and_validate(inputs, &user.name, spec, diagnostics) {
        match rule.value {
            AclRule::ResetKeys | AclRule::Reset => has_all_keys = false,
            AclRule::KeyPattern { .. } if has_all_keys => continue,
            _ => {}
        }
        user.rules.push(rule);
    }

    // Without one of its keyspaces, the user's rules are incomplete.
    let all_keyspaces_exist =
        spec.keyspace_names().all(|name| grants.iter().any(|grant| grant.keyspace.name.value == name.value));
    user.rules_valid = diagnostics.len() == errors_before && all_keyspaces_exist;
}

/// Whether a managed service lacks the command of a rule.
fn is_blocked(rule: &AclRule, platform: Platform) -> bool {
    let AclRule::Command { name, sub, .. } = rule else { return false };
    platform.service().is_some_and(|service| service.blocks(name, sub.as_deref()))
}

fn plain_password(password: &Spanned<SecretRef>) -> Password {
    Password::from(password.clone().map(UserPassword::from))
}

/// The default user, turned off. With an AOF it keeps all permissions, because servers replay the transactions in the
/// AOF as this user: see the rule `lost-transactions`.
fn disabled_default_user(inputs: &UserInputs<'_>, span: Span) -> User {
    let mut rules = vec![Spanned::new(AclRule::Off, span)];
    if inputs.has_aof && !inputs.platform.is_managed() {
        rules.extend(inputs.dialect.all_permissions().into_iter().map(|rule| Spanned::new(rule, span)));
    } else if inputs.target.versions.first < Version::new(6, 2, 0) && !inputs.platform.is_managed() {
        // Many libraries log in with `HELLO 3 AUTH`, which 6.0 checks against this user (measured on 6.0.16).
        rules.push(Spanned::new(derived::allow_command("hello", None), span));
    }
    User::new(
        Spanned::new(DEFAULT_USER.to_owned(), span),
        Vec::new(),
        rules,
        Some(Derivation::Users),
        inputs.dialect,
    )
}

/// The users of sentinels, by name. Empty without an `admin`, an `observer` and `proxies`.
///
/// The clients of sentinels are the default user, because many libraries can only send them a password. With an `admin` for
/// the sentinels themselves, that user can only look up and subscribe. Otherwise it keeps all permissions.
pub(crate) fn sentinel_users(
    admin: Option<&Login>,
    observer: Option<&Login>,
    proxies: &[Login],
    target: &Target,
    dialect: AclDialect,
    requirepass: Option<&Spanned<SecretRef>>,
    diagnostics: &mut Diagnostics,
) -> Vec<User> {
    let logins = [
        (admin, Derivation::SentinelAuth, dialect.all_permissions()),
        (observer, Derivation::Observer, derived::sentinel_observer_rules()),
    ];
    // The proxies of all deployments share one user, which has the password of each.
    let proxies =
        proxies.iter().map(|login| (Some(login), Derivation::Proxy, derived::sentinel_proxy_rules()));
    let mut users = users_of_logins(None, logins.into_iter().chain(proxies), dialect, diagnostics);
    let Some(span) = users.first().map(|user| user.name.span) else { return users };
    let mut default = User::built_in(requirepass.map(plain_password), span, dialect);
    if admin.is_some() {
        let rules = std::iter::once(AclRule::On).chain(derived::sentinel_client_rules(target));
        default.rules = rules.map(|rule| Spanned::new(rule, span)).collect();
    }
    users.push(default);
    users.sort_by(|a, b| a.name.value.cmp(&b.name.value));
    users
}

/// Reports servers that would log in as the default user although it is off.
fn check_default_user_logins(inputs: &UserInputs<'_>, users: Span) -> Vec<Diagnostic> {
    let logins = [
        (inputs.replication, "replicas log", "replication"),
        (inputs.sentinel_auth, "the sentinels log", "auth"),
    ];
    let mut diagnostics = Vec::new();
    for (login, actor, key) in logins {
        let Some(login) = login else { continue };
        if !login.is_default_user() {
            continue;
        }
        let title = format!("{actor} in as the default user, which is off");
        diagnostics.push(
            Diagnostic::new(builtin::CONTRADICTORY_SETTINGS, login.password.span, title)
                .related(users, "declaring users turns the default user off")
                .help(format!(
                    "set a user in `{key}` (its permissions are generated), or declare the user `default`"
                )),
        );
    }
    diagnostics
}

fn enabled_rule(spec: &UserSpec, name: Span) -> Spanned<AclRule> {
    let on = spec.enabled.as_ref().is_none_or(|enabled| enabled.value);
    let span = spec.enabled.as_ref().map_or(name, |enabled| enabled.span);
    Spanned::new(if on { AclRule::On } else { AclRule::Off }, span)
}

/// The users that replicas, sentinels, `drift`, the backup job and the proxy log in as.
fn derived_users(inputs: &UserInputs<'_>, diagnostics: &mut Diagnostics) -> Vec<User> {
    let target = inputs.target;
    let engine = target.engine;
    let version = target.versions.first;
    let mut replication = replication_rules(engine, version, inputs.in_cluster);
    if inputs.platform.has_containers() {
        // The scripts of a container also ask its peers for their names and the state of their disks.
        replication.push(derived::allow_command("info", None));
    }
    let backup = inputs.backup.and_then(|backup| {
        let user = Some(Spanned::new(BACKUP_USER.to_owned(), backup.span));
        Some(Login { user, password: backup.user_password.clone()? })
    });
    let by_certificate = inputs.certificate_user.and_then(|name| {
        derived_user(name, None, Derivation::Replication, replication.clone(), inputs.dialect, diagnostics)
    });
    let logins = [
        (inputs.replication, Derivation::Replication, replication),
        (inputs.sentinel_auth, Derivation::SentinelAuth, sentinel_rules(engine, version)),
        (inputs.observer, Derivation::Observer, observer_rules(inputs)),
        (backup.as_ref(), Derivation::Backup, derived::backup_rules(inputs)),
        (inputs.proxy, Derivation::Proxy, derived::proxy_rules(version)),
    ];
    users_of_logins(by_certificate, logins, inputs.dialect, diagnostics)
}

/// A user for each login, with the rules beside it, after `first`. Logins with the same name are merged into one user.
fn users_of_logins<'l>(
    first: Option<User>,
    logins: impl IntoIterator<Item = (Option<&'l Login>, Derivation, Vec<AclRule>)>,
    dialect: AclDialect,
    diagnostics: &mut Diagnostics,
) -> Vec<User> {
    let mut users = Vec::from_iter(first);
    for (login, derivation, rules) in logins {
        let Some(Login { user: Some(name), password }) = login else { continue };
        let Some(user) = derived_user(name, Some(password), derivation, rules, dialect, diagnostics) else {
            continue;
        };
        match users.iter_mut().find(|other| other.name.value == user.name.value) {
            Some(other) => merge(other, &user),
            None => users.push(user),
        }
    }
    users
}

/// The user of a login, with derived permissions. Returns `None` for the default user, whose permissions are never
/// derived.
fn derived_user(
    name: &Spanned<String>,
    password: Option<&Spanned<SecretRef>>,
    derivation: Derivation,
    rules: Vec<AclRule>,
    dialect: AclDialect,
    diagnostics: &mut Diagnostics,
) -> Option<User> {
    if name.value == DEFAULT_USER {
        if derivation == Derivation::Observer {
            let title = "the observer cannot be the default user";
            let diagnostic = Diagnostic::new(builtin::CONTRADICTORY_SETTINGS, name.span, title);
            diagnostics.push(diagnostic.help("choose another user name in `observer`: that user gets exactly the permissions that it needs"));
        }
        return None;
    }
    if let Err(error) = write_acl_line(&name.value, &[]) {
        let title = "this is not a valid user name";
        diagnostics.push(Diagnostic::new(builtin::UNREPRESENTABLE, name.span, title).note(error.to_string()));
        return None;
    }
    let rules = std::iter::once(AclRule::On).chain(rules).map(|rule| Spanned::new(rule, name.span)).collect();
    Some(User::new(
        name.clone(),
        Vec::from_iter(password.map(plain_password)),
        rules,
        Some(derivation),
        dialect,
    ))
}

/// Adds the passwords and permissions of a user to another one with the same name, except the first rule (`on`).
fn merge(user: &mut User, other: &User) {
    for password in &other.passwords {
        if !user.passwords.contains(password) {
            user.passwords.push(password.clone());
        }
    }
    for rule in other.rules.iter().skip(1) {
        // Skip duplicate rules: a second `resetchannels` would revoke the channels granted so far.
        if !user.rules.iter().any(|known| known.value == rule.value) {
            user.rules.push(rule.clone());
        }
    }
    user.derived_from = user.derived_from.or(other.derived_from);
}

fn explicit_rules_conflict(derived: &User, rules: Span) -> Diagnostic {
    let (actor, key) = match derived.derived_from {
        Some(Derivation::SentinelAuth) => ("the sentinels log", "auth"),
        Some(Derivation::Observer) => ("`drift` logs", "observer"),
        Some(Derivation::Backup) => ("the backup job logs", "backup"),
        Some(Derivation::Proxy) => ("the proxy logs", "proxy"),
        _ => ("replicas log", "replication"),
    };
    let name = &derived.name.value;
    Diagnostic::new(
        builtin::DERIVED_SETTING_CONFLICT,
        rules,
        format!("`{name}` cannot have `rules`: {actor} in as this user, so its ACL rules are generated"),
    )
    .related(derived.name.span, format!("`{key}` names the user here"))
    .help("remove `rules`, or move them to another user")
}
