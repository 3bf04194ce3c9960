//! The users of an existing server, from its `user` lines, its ACL file or its reply to `ACL LIST`.
//!
//! The model never contains a password. So the functions here take a callback `reference`, which stores a password
//! that was found, and returns a reference to it.

use std::collections::BTreeMap;

use cachewright_diagnostic::{Diagnostics, SourceId, Sources, Span, Spanned};
use cachewright_model::spec::{SecretRef, UserPassword};
use cachewright_model::users::{DEFAULT_USER, RuleContext, builtin_default_user, keep_valid, password_hash};
use cachewright_model::{Deployment, ServerConfig, User};
use cachewright_servers::names::REQUIREPASS;
use cachewright_servers::secret::Secret;
use cachewright_servers::text::ByteRange;
use cachewright_servers::text::acl::{AclRule, AclUser};

use super::written::{FoundPassword, ReferencePassword};

/// The users by name, including `default`; empty if none are declared. Rules that the server rejects are reported and
/// left out.
///
/// If `default` is not declared, it gets the password `requirepass`, and `fallback_span` as its location.
pub(super) fn existing_users(
    deployment: &Deployment,
    declared: &[(SourceId, AclUser)],
    requirepass: Option<&Spanned<SecretRef>>,
    fallback_span: Span,
    reference: &mut ReferencePassword<'_>,
    diagnostics: &mut Diagnostics,
) -> Vec<User> {
    let context = RuleContext {
        target: &deployment.target,
        is_managed: false,
        all_channels_by_default: deployment.allows_all_channels_by_default(),
    };
    // A later declaration replaces an earlier one, as in Redis 6. Newer versions refuse both.
    let by_name: BTreeMap<&[u8], _> =
        declared.iter().map(|(source, user)| (user.name.value.as_slice(), (*source, user))).collect();
    let mut found = Diagnostics::default();
    let mut users = Vec::new();
    for (source, declaration) in by_name.into_values() {
        users.push(read_user(source, declaration, context, reference, &mut found));
    }
    diagnostics.extend(found.into_iter().map(|diagnostic| diagnostic.owned_by(&deployment.name)));

    // Unlike in a spec, declaring other users does not turn the default user off.
    if !users.is_empty() && users.iter().all(|user| user.name.value != DEFAULT_USER) {
        let builtin = builtin_default_user(context.target, requirepass, fallback_span);
        users.push(User::new(builtin.name, builtin.passwords, builtin.rules, None));
        users.sort_by(|a, b| a.name.value.cmp(&b.name.value));
    }
    users
}

/// The users of a running server that have these names.
pub(super) fn reported_users(
    config: &ServerConfig,
    names: &[Spanned<String>],
    reference: &mut ReferencePassword<'_>,
) -> Vec<User> {
    let requirepass = config.setting(REQUIREPASS).value;
    let mut users = Vec::new();
    for name in names {
        let Some(account) = config.users.get(name) else { continue };
        let rules = account
            .rules
            .iter()
            .map(|rule| Spanned::new(with_plain_password(rule, requirepass.password()), name.span));
        users.push(user_from_rules(name.clone(), rules, reference));
    }
    users
}

/// `ACL LIST` only shows hashes. Replaces the hash of `requirepass` with the password itself, so that the user and the setting
/// get the same reference.
fn with_plain_password(rule: &AclRule, requirepass: Option<&[u8]>) -> AclRule {
    match (rule, requirepass) {
        (AclRule::AddHash(hash), Some(password)) if hash.0 == password_hash(password) => {
            AclRule::AddPassword(Secret(password.to_vec()))
        }
        _ => rule.clone(),
    }
}

fn read_user(
    source: SourceId,
    declaration: &AclUser,
    context: RuleContext<'_>,
    reference: &mut ReferencePassword<'_>,
    diagnostics: &mut Diagnostics,
) -> User {
    let to_span = |range: ByteRange| Sources::span(source, range.range());
    let name = Spanned::new(declaration.name.to_string_lossy().into_owned(), to_span(declaration.name.span));
    let errors_before = diagnostics.len();
    let rules = keep_valid(declaration.rules.rules.clone(), &name, context, to_span, diagnostics);
    let mut user = user_from_rules(name, rules.into_iter(), reference);
    user.rules_valid = diagnostics.len() == errors_before;
    user
}

/// Builds a user in the form of the model: `on` or `off` comes first, and the passwords are kept apart from the other
/// rules.
fn user_from_rules(
    name: Spanned<String>,
    all_rules: impl Iterator<Item = Spanned<AclRule>>,
    reference: &mut ReferencePassword<'_>,
) -> User {
    // A user is disabled unless it has the rule `on`.
    let mut state = Spanned::new(AclRule::Off, name.span);
    let mut passwords: Vec<Spanned<UserPassword>> = Vec::new();
    let mut rules = Vec::new();
    let mut was_reset = false;
    for rule in all_rules {
        let span = rule.span;
        let mut password = |value: &[u8], is_hash| UserPassword {
            secret: reference(FoundPassword { value, is_hash, owner: &name, span }),
            hashed: is_hash,
        };
        match &rule.value {
            AclRule::On | AclRule::Off => {
                // `state` is moved to the front, where an earlier `reset` would now undo it. So the rule also stays
                // in its place.
                if was_reset {
                    rules.push(rule.clone());
                }
                state = rule;
            }
            AclRule::AddPassword(plain) => passwords.push(Spanned::new(password(&plain.0, false), span)),
            AclRule::AddHash(hash) => passwords.push(Spanned::new(password(hash.0.as_bytes(), true), span)),
            AclRule::RemovePassword(plain) => {
                let removed = password(&plain.0, false);
                passwords.retain(|other| other.value != removed);
            }
            AclRule::RemoveHash(hash) => {
                let removed = password(hash.0.as_bytes(), true);
                passwords.retain(|other| other.value != removed);
            }
            other => {
                if matches!(other, AclRule::ResetPass | AclRule::Reset | AclRule::NoPass) {
                    passwords.clear();
                }
                was_reset |= *other == AclRule::Reset;
                rules.push(rule);
            }
        }
    }
    User::new(name, passwords, std::iter::once(state).chain(rules).collect(), None)
}
