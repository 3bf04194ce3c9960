//! One ACL user, whether a spec or a file declares it, or a server reports it.

use std::sync::OnceLock;

use cachewright_diagnostic::{Span, Spanned};
use cachewright_servers::secret::Secret;
use cachewright_servers::text::acl::AclRule;

use super::{AclDialect, Permissions, evaluate_rules, password_hash};
use crate::spec::{SecretRef, UserPassword};
use crate::{Derivation, SecretSource};

/// An ACL user. It is *declared* if the input lists it, and *derived* if cachewright generates its rules, as for the user
/// that replicas log in as.
#[derive(Debug, Clone)]
pub struct User {
    /// Spans the user's declaration, or the login that it is derived from.
    pub name: Spanned<String>,
    /// They take effect whatever the rules say, because rendered files put them after any rule that would remove them.
    pub passwords: Vec<Password>,
    /// The ACL rules in order, starting with `on` or `off`, without passwords.
    pub rules: Vec<Spanned<AclRule>>,
    /// Whether all rules are valid. If not, the error is already reported and the permissions are unknown.
    pub rules_valid: bool,
    /// Whether the spec or the server's files declare it. A declared user that replicas log in as is derived too.
    pub is_declared: bool,
    /// The part of the spec that the user is derived from; `None` if it is only declared.
    pub derived_from: Option<Derivation>,
    /// The text of its rules, or else its name.
    pub rules_span: Span,
    /// The span of the rules that a general library, such as `client`, gives it.
    pub general_library_span: Option<Span>,
    /// The spans of the rules that its keyspaces give it.
    pub keyspace_spans: Vec<Span>,
    /// Whether a managed service gives it a password that the input does not have.
    pub(crate) has_generated_password: bool,
    pub dialect: AclDialect,
    /// Computed on first use.
    permissions: OnceLock<Permissions>,
}

/// What is known about a password: at least one of its reference and its hash. Where it is written does not count for
/// equality.
#[derive(Debug, Clone, Eq)]
pub struct Password {
    /// The variable or file in which the spec expects the password, or in which an imported spec will.
    pub reference: Option<UserPassword>,
    /// Its SHA-256. `None` if the secret is not available here.
    pub hash: Option<Secret<String>>,
    pub span: Span,
}

impl PartialEq for Password {
    fn eq(&self, other: &Self) -> bool {
        (&self.reference, &self.hash) == (&other.reference, &other.hash)
    }
}

impl From<Spanned<UserPassword>> for Password {
    fn from(password: Spanned<UserPassword>) -> Self {
        Password { reference: Some(password.value), hash: None, span: password.span }
    }
}

impl Password {
    /// The variable or file that has it.
    pub fn secret(&self) -> Option<&SecretRef> {
        Some(&self.reference.as_ref()?.secret)
    }

    /// Looks up the value of its reference.
    fn resolve(&mut self, secrets: &dyn SecretSource) {
        let Some(reference) = &self.reference else { return };
        let secret = secrets.get(&reference.secret).filter(|secret| !secret.0.is_empty());
        let hash = secret.and_then(|secret| reference.sha256(&secret));
        self.hash = hash.or_else(|| secrets.hash_only(&reference.secret)).map(Secret);
        if secrets.is_literal(&reference.secret) {
            self.reference = None;
        }
    }
}

/// Gives a password that a rule has a reference: from its text, whether that is a hash, and its span.
pub type NamePassword<'a> = dyn FnMut(&[u8], bool, Span) -> Option<SecretRef> + 'a;

impl User {
    pub fn new(
        name: Spanned<String>,
        passwords: Vec<Password>,
        rules: Vec<Spanned<AclRule>>,
        derived: Option<Derivation>,
        dialect: AclDialect,
    ) -> Self {
        User {
            rules_span: name.span,
            name,
            passwords,
            rules,
            rules_valid: true,
            is_declared: derived.is_none(),
            derived_from: derived,
            general_library_span: None,
            keyspace_spans: Vec::new(),
            has_generated_password: false,
            dialect,
            permissions: OnceLock::new(),
        }
    }

    /// Applies the rules of a `user` line in order, as a server does.
    pub fn from_rules(
        name: Spanned<String>,
        all_rules: impl IntoIterator<Item = Spanned<AclRule>>,
        dialect: AclDialect,
        name_password: &mut NamePassword<'_>,
    ) -> Self {
        // A user is disabled unless it has the rule `on`.
        let mut state = Spanned::new(AclRule::Off, name.span);
        let mut passwords: Vec<Password> = Vec::new();
        let mut rules = Vec::new();
        let mut was_reset = false;
        for rule in all_rules {
            let span = rule.span;
            let mut add = |text: &[u8], hash: String, hashed| {
                let reference =
                    name_password(text, hashed, span).map(|secret| UserPassword { secret, hashed });
                passwords.push(Password { reference, hash: Some(Secret(hash)), span });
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
                AclRule::AddPassword(plain) => add(&plain.0, password_hash(&plain.0), false),
                AclRule::AddHash(hash) => add(hash.0.as_bytes(), hash.0.clone(), true),
                AclRule::RemovePassword(plain) => {
                    let removed = Some(Secret(password_hash(&plain.0)));
                    passwords.retain(|password| password.hash != removed);
                }
                AclRule::RemoveHash(hash) => {
                    passwords.retain(|password| password.hash.as_ref() != Some(hash));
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
        User::new(name, passwords, std::iter::once(state).chain(rules).collect(), None, dialect)
    }

    /// The default user of a server that does not declare it: it may do anything, and has the password `requirepass`.
    pub fn built_in(requirepass: Option<Password>, span: Span, dialect: AclDialect) -> Self {
        let mut rules = vec![AclRule::On];
        if requirepass.is_none() {
            rules.push(AclRule::NoPass);
        }
        rules.extend(dialect.all_permissions());
        let rules = rules.into_iter().map(|rule| Spanned::new(rule, span)).collect();
        let name = Spanned::new(DEFAULT_USER.to_owned(), span);
        User::new(name, Vec::from_iter(requirepass), rules, Some(Derivation::Users), dialect)
    }

    /// The user of a running server, with one place for its name, rules and passwords.
    #[must_use]
    pub fn located_at(mut self, span: Span) -> Self {
        self.name.span = span;
        self.rules_span = span;
        self.rules.iter_mut().for_each(|rule| rule.span = span);
        self.passwords.iter_mut().for_each(|password| password.span = span);
        self
    }

    /// The same rules, as another server reads them.
    pub(super) fn in_dialect(&self, dialect: AclDialect) -> Self {
        let permissions = if dialect == self.dialect { self.permissions.clone() } else { OnceLock::new() };
        User { dialect, permissions, ..self.clone() }
    }

    pub(super) fn resolve_passwords(&mut self, secrets: &dyn SecretSource) {
        for password in &mut self.passwords {
            password.resolve(secrets);
        }
    }

    /// What its rules and passwords allow. The result is cached, so the rules must not change afterwards.
    pub fn permissions(&self) -> &Permissions {
        self.permissions.get_or_init(|| {
            let AclDialect { catalog, version, channels_open } = self.dialect;
            let mut permissions = evaluate_rules(self.plain_rules(), catalog, version, channels_open);
            if !self.passwords.is_empty() || self.has_generated_password {
                permissions.nopass = false;
                permissions.has_password = true;
            }
            permissions
        })
    }

    /// Where the input declares it. `None` for the user of a running server.
    pub fn span(&self) -> Option<Span> {
        Some(self.name.span).filter(|span| *span != Span::default())
    }

    /// Its rules without their spans.
    pub fn plain_rules(&self) -> impl DoubleEndedIterator<Item = &AclRule> + Clone {
        self.rules.iter().map(|rule| &rule.value)
    }

    /// Its rules, without those that add or remove passwords. These can be printed.
    pub fn public_rules(&self) -> impl Iterator<Item = &AclRule> {
        self.plain_rules().filter(|rule| !rule.has_password() && **rule != AclRule::ResetPass)
    }

    /// Whether payloads of RESTORE are not checked.
    pub fn skips_sanitizing(&self) -> bool {
        let decides = |rule: &&AclRule| {
            matches!(rule, AclRule::SkipSanitizePayload | AclRule::SanitizePayload | AclRule::Reset)
        };
        self.plain_rules().rfind(decides) == Some(&AclRule::SkipSanitizePayload)
    }

    /// The passwords that have a reference, which in a spec are all of them.
    pub fn password_references(&self) -> impl Iterator<Item = Spanned<&UserPassword>> + Clone {
        self.passwords
            .iter()
            .filter_map(|password| Some(Spanned::new(password.reference.as_ref()?, password.span)))
    }

    /// The first password that is not a hash, and can therefore be used to log in.
    pub fn plain_password(&self) -> Option<&SecretRef> {
        self.password_references().find(|password| !password.hashed).map(|password| &password.value.secret)
    }

    pub fn can_log_in(&self) -> bool {
        let permissions = self.permissions();
        permissions.enabled && (permissions.nopass || permissions.has_password)
    }

    /// Whether anyone can log in as this user.
    pub fn is_open(&self) -> bool {
        self.permissions().enabled && self.permissions().nopass
    }

    /// Whether this is one of its passwords. False for a user that accepts any.
    pub fn has_password(&self, password: &[u8]) -> bool {
        let hash = Some(Secret(password_hash(password)));
        self.passwords.iter().any(|known| known.hash == hash)
    }

    /// Whether the user has passwords, and `password` is known not to be one of them.
    pub fn has_only_other_passwords(&self, password: &[u8]) -> bool {
        let are_all_known = self.passwords.iter().all(|known| known.hash.is_some());
        !self.passwords.is_empty() && are_all_known && !self.has_password(password)
    }
}

/// The user of unauthenticated connections.
pub const DEFAULT_USER: &str = "default";
