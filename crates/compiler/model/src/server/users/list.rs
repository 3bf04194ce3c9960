//! The users of one server, whether a spec or a file declares them or the server reports them.

use std::collections::BTreeMap;
use std::sync::Arc;

use cachewright_diagnostic::{Span, Spanned, pluralize};
use cachewright_servers::catalog::managed::ManagedService;
use cachewright_servers::text::acl::AclFile;

use super::{AclDialect, User};
use crate::SecretSource;

/// The users of a server. `Users::default()` means a server without ACLs, whose users are never compared.
#[derive(Debug, Clone, Default)]
pub struct Users {
    pub origin: UsersOrigin,
    /// Whether the server is a sentinel, or sentinels are known to monitor it.
    pub is_monitored: bool,
    /// Whether they are the `user` lines of a plain file. As with an ACL file, `requirepass` then has no effect.
    pub are_rendered_lines: bool,
    /// Sorted by name. The servers of a set share them.
    known: Arc<[User]>,
    gaps: Option<Box<Gaps>>,
    /// The managed service that runs the server. It blocks some commands for all users.
    pub(crate) service: Option<&'static ManagedService>,
}

/// What could not be read of the users.
#[derive(Debug, Clone, Default)]
struct Gaps {
    /// For each name, why the rules of that user are unknown.
    unreadable: BTreeMap<String, String>,
    /// Why there may be more users.
    incomplete: Option<String>,
}

/// Where the users of a server were read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum UsersOrigin {
    /// Nowhere: memcached and Sentinel 6.0 have no ACLs.
    #[default]
    NoAcl,
    /// In a spec, with the span of the deployment's name, or in configuration files, without a span.
    Declared(Option<Span>),
    /// From a running server or the API of its service.
    Reported,
}

impl Users {
    /// `users` must be sorted by name, and include `default`.
    pub fn new(origin: UsersOrigin, users: impl Into<Arc<[User]>>) -> Self {
        Users { origin, known: users.into(), ..Users::default() }
    }

    /// Parses the reply to `ACL LIST`. What cannot be parsed is unknown.
    pub fn from_acl_list(lines: &[Vec<u8>], dialect: AclDialect) -> Self {
        let file = AclFile::parse(lines.join(&b'\n'));
        let mut known = BTreeMap::new();
        let mut gaps = Gaps::default();
        for (_, user) in file.users() {
            let name = String::from_utf8_lossy(&user.name.value).into_owned();
            if !user.rules.errors.is_empty() {
                gaps.unreadable.insert(name, unparsable(user.rules.errors.len(), "rule"));
                continue;
            }
            let rules =
                user.rules.without_spans().into_iter().map(|rule| Spanned::new(rule, Span::default()));
            let user = User::from_rules(
                Spanned::new(name.clone(), Span::default()),
                rules,
                dialect,
                &mut |_, _, _| None,
            );
            known.insert(name, user);
        }
        // Every server has a default user, and a line without a name may be for any user.
        if lines.is_empty() || known.len() + gaps.unreadable.len() != lines.len() {
            gaps.incomplete = Some(unparsable(file.errors().count().max(1), "line"));
        }
        let known: Vec<User> = known.into_values().collect();
        Users { gaps: Some(Box::new(gaps)), ..Users::new(UsersOrigin::Reported, known) }
    }

    /// The users of a running server that does not show them.
    pub fn unknown(reason: impl Into<String>) -> Self {
        let mut users = Users::new(UsersOrigin::Reported, []);
        users.mark_incomplete(reason);
        users
    }

    /// The users whose rules are known, in the order of their names.
    pub fn known(&self) -> &Arc<[User]> {
        &self.known
    }

    /// Changes a copy of each user whose rules are known.
    #[must_use]
    pub fn map(&self, change: impl FnMut(&User) -> User) -> Self {
        Users { known: self.known.iter().map(change).collect(), ..self.clone() }
    }

    /// Without the other users whose rules are known, for a comparison of this one.
    #[must_use]
    pub fn only(&self, name: &str) -> Self {
        Users { known: self.get(name).into_iter().cloned().collect(), ..self.clone() }
    }

    /// The same rules, as another server reads them.
    #[must_use]
    pub fn in_dialect(self, dialect: AclDialect) -> Self {
        if self.known.iter().all(|user| user.dialect == dialect) {
            return self;
        }
        self.map(|user| user.in_dialect(dialect))
    }

    /// Looks up their passwords. Those that `secrets` lacks stay known by reference only.
    #[must_use]
    pub fn with_secrets(&self, secrets: &dyn SecretSource) -> Self {
        self.map(|user| {
            let mut user = user.clone();
            user.resolve_passwords(secrets);
            user
        })
    }

    /// Records that there may be more users than these.
    pub fn mark_incomplete(&mut self, reason: impl Into<String>) {
        self.gaps.get_or_insert_default().incomplete = Some(reason.into());
    }

    /// Why there may be more users than these. `None` if all are known.
    pub fn incomplete_reason(&self) -> Option<&str> {
        self.gaps.as_ref()?.incomplete.as_deref()
    }

    /// `None` if there is no such user, or if its rules are unknown.
    pub fn get(&self, name: &str) -> Option<&User> {
        self.known.get(self.known.binary_search_by(|user| user.name.value.as_str().cmp(name)).ok()?)
    }

    /// Each user in the order of the names, or why its rules are unknown.
    pub fn iter(&self) -> impl Iterator<Item = (&str, Result<&User, &str>)> {
        let mut all: Vec<_> = self.known.iter().map(|user| (user.name.as_str(), Ok(user))).collect();
        let unreadable = self.gaps.iter().flat_map(|gaps| &gaps.unreadable);
        all.extend(unreadable.map(|(name, reason)| (name.as_str(), Err(reason.as_str()))));
        all.sort_by_key(|(name, _)| *name);
        all.into_iter()
    }

    /// Reduces the users to what a managed service would report: only those for which `exists` is true, and without
    /// passwords.
    pub fn reduce_to_shown(&mut self, exists: impl Fn(&User) -> bool) {
        let shown = self.known.iter().filter(|user| exists(user)).cloned().map(|mut user| {
            user.has_generated_password |= !user.passwords.is_empty();
            user.passwords.clear();
            user
        });
        self.known = shown.collect();
    }
}

fn unparsable(count: usize, noun: &str) -> String {
    format!("{} of ACL LIST cannot be parsed", pluralize(count, noun))
}
