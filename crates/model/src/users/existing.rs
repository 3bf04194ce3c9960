//! The users of an existing server, from its `user` lines or its ACL file.

use std::collections::BTreeMap;

use cachewright_diagnostic::{Diagnostics, SourceId, Sources, Span, Spanned};
use cachewright_servers::text::ByteRange;
use cachewright_servers::text::acl::{AclRule, AclUser};

use super::rules::{RuleContext, keep_valid};
use super::{DEFAULT_USER, builtin_default_user};
use crate::spec::{SecretRef, UserPassword};
use crate::{Deployment, ReferencePassword, User};

/// The users by name, including `default`; empty if none are declared. `start` is the span of a default user that is
/// not declared. Rules that the server rejects are reported and left out.
pub(crate) fn existing_users(
    deployment: &Deployment,
    declared: &[(SourceId, AclUser)],
    requirepass: Option<&Spanned<SecretRef>>,
    start: Span,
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
        let builtin = builtin_default_user(context.target, requirepass, start);
        users.push(User::new(builtin.name, builtin.passwords, builtin.rules, None));
        users.sort_by(|a, b| a.name.value.cmp(&b.name.value));
    }
    users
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
    // A user is disabled unless it has the rule `on`.
    let mut state = Spanned::new(AclRule::Off, name.span);
    let mut passwords: Vec<Spanned<UserPassword>> = Vec::new();
    let mut rules = Vec::new();
    let mut was_reset = false;
    for rule in &declaration.rules.rules {
        let span = to_span(rule.span);
        let mut password =
            |value: &[u8], hashed| UserPassword { secret: reference(value, &name, span), hashed };
        match &rule.rule {
            AclRule::On | AclRule::Off => {
                state = Spanned::new(rule.rule.clone(), span);
                // The state comes first in the model, where a `reset` would undo it.
                if was_reset {
                    rules.push(rule.clone());
                }
            }
            AclRule::AddPassword(plain) => passwords.push(Spanned::new(password(&plain.0, false), span)),
            AclRule::AddHash(hash) => passwords.push(Spanned::new(password(hash.0.as_bytes(), true), span)),
            AclRule::RemovePassword(plain) => {
                let removed = password(&plain.0, false);
                passwords.retain(|other| other.value != removed);
            }
            other => {
                if matches!(other, AclRule::ResetPass | AclRule::Reset | AclRule::NoPass) {
                    passwords.clear();
                }
                was_reset |= *other == AclRule::Reset;
                rules.push(rule.clone());
            }
        }
    }
    let reported = diagnostics.len();
    let rules = keep_valid(rules, &name, context, to_span, diagnostics);
    let mut user = User::new(name, passwords, std::iter::once(state).chain(rules).collect(), None);
    user.rules_valid = diagnostics.len() == reported;
    user
}
