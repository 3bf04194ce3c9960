//! The users of an existing server, from its `user` lines or its ACL file.

use std::collections::BTreeMap;

use cachewright_diagnostic::{Diagnostics, SourceId, Sources, Span, Spanned};
use cachewright_model::users::{AclDialect, DEFAULT_USER, Password, password_hash};
use cachewright_model::{RuleContext, Secret, ServerConfig, Setting, User, keep_valid};
use cachewright_servers::text::ByteRange;
use cachewright_servers::text::acl::AclUser;

use super::input::{FoundPassword, ReferencePassword, ServerInput};

/// The users by name, including `default`. Rules that the server rejects are reported and left out.
///
/// If `default` is not declared, it gets the password `requirepass`.
pub(super) fn existing_users(
    config: &ServerConfig,
    declared: &[(SourceId, AclUser)],
    requirepass: Option<&Setting>,
    input: &ServerInput<'_>,
    reference: &mut ReferencePassword<'_>,
    diagnostics: &mut Diagnostics,
) -> Vec<User> {
    let dialect = config.oldest_acl_dialect();
    // A later declaration replaces an earlier one, as in Redis 6. Newer versions refuse both.
    let by_name: BTreeMap<&[u8], _> =
        declared.iter().map(|(source, user)| (user.name.value.as_slice(), (*source, user))).collect();
    let mut found = Diagnostics::default();
    let mut users = Vec::new();
    for (source, declaration) in by_name.into_values() {
        let context = RuleContext {
            target: &config.target,
            is_managed: false,
            all_channels_by_default: dialect.channels_open,
        };
        users.push(read_user(source, declaration, context, dialect, reference, &mut found));
    }
    diagnostics.extend(found.into_iter().map(|diagnostic| diagnostic.owned_by(&input.name)));

    // Unlike in a spec, declaring other users does not turn the default user off.
    if users.iter().all(|user| user.name.value != DEFAULT_USER) {
        users.push(built_in_user(requirepass, input.start, dialect));
    }
    users.sort_by(|a, b| a.name.value.cmp(&b.name.value));
    users
}

/// The default user of a server that does not declare it. Rules judge it like one that is written.
pub(crate) fn built_in_user(requirepass: Option<&Setting>, span: Span, dialect: AclDialect) -> User {
    let password = requirepass.and_then(|setting| {
        let hash = Some(Secret(password_hash(setting.value.password()?)));
        Some(Password {
            reference: setting.secret().cloned().map(Into::into),
            hash,
            span: setting.value_span.unwrap_or(span),
        })
    });
    let mut user = User::built_in(password, span, dialect);
    user.is_declared = true;
    user.derived_from = None;
    user
}

fn read_user(
    source: SourceId,
    declaration: &AclUser,
    context: RuleContext<'_>,
    dialect: AclDialect,
    reference: &mut ReferencePassword<'_>,
    diagnostics: &mut Diagnostics,
) -> User {
    let to_span = |range: ByteRange| Sources::span(source, range.range());
    let name = Spanned::new(declaration.name.to_string_lossy().into_owned(), to_span(declaration.name.span));
    let errors_before = diagnostics.len();
    let rules = keep_valid(declaration.rules.rules.clone(), &name, context, to_span, diagnostics);
    let mut user = User::from_rules(name.clone(), rules, dialect, &mut |value, is_hash, span| {
        Some(reference(FoundPassword { value, is_hash, owner: &name, span }))
    });
    user.rules_valid = diagnostics.len() == errors_before;
    user
}
