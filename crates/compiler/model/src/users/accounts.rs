//! The users of one server, whether a spec or a file declares them or the server reports them.

use std::collections::BTreeMap;

use cachewright_diagnostic::{Span, pluralize};
use cachewright_servers::catalog::managed::ManagedService;
use cachewright_servers::catalog::sentinel;
use cachewright_servers::names::{ACLFILE, REQUIREPASS, USER};
use cachewright_servers::secret::Secret;
use cachewright_servers::text::acl::{AclFile, AclRule};

use super::{AclDialect, DEFAULT_USER, Permissions, evaluate_rules, password_hash};
use crate::spec::UserPassword;
use crate::{AnyNode, SecretSource, Setting};

/// The users of a server. `Users::default()` means a server without ACLs, whose users are never compared.
#[derive(Debug, Clone, Default)]
pub struct Users {
    pub origin: UsersOrigin,
    /// Whether the server is a sentinel, or sentinels are known to monitor it.
    pub is_monitored: bool,
    /// Whether they are the `user` lines of a plain file. As with an ACL file, `requirepass` then has no effect.
    pub are_rendered_lines: bool,
    /// Each user by name, or why its rules are unknown.
    pub(super) accounts: BTreeMap<String, Result<Account, String>>,
    /// Why there may be more users than these.
    pub(super) incomplete: Option<String>,
    /// The managed service that runs the server. It blocks some commands for all users.
    pub(super) service: Option<&'static ManagedService>,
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

/// One ACL user: its rules, and the passwords and permissions that result from them.
#[derive(Debug, Clone)]
pub struct Account {
    /// The rules as they were read. Rules from a spec never contain passwords; rules from files and servers can.
    pub rules: Vec<AclRule>,
    pub passwords: Vec<Password>,
    pub permissions: Permissions,
    /// Whether payloads of RESTORE are not checked.
    pub skips_sanitizing: bool,
    pub dialect: AclDialect,
    /// Where a spec declares it.
    pub span: Option<Span>,
}

/// What is known about a password. At least one of the two fields is set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Password {
    /// The variable or file in which the spec expects the password.
    pub reference: Option<UserPassword>,
    /// Its SHA-256. `None` if the secret is not available here.
    pub hash: Option<Secret<String>>,
}

impl Users {
    /// The users that a spec gives a node. `secrets` may lack passwords: those are then known by reference only.
    pub fn from_spec(node: &AnyNode<'_>, dialect: AclDialect, secrets: &dyn SecretSource) -> Self {
        let deployment = node.deployment;
        if !has_acl(node, dialect) {
            return Users::default();
        }
        let mut accounts = BTreeMap::new();
        for user in &deployment.users {
            let rules = user.rules.iter().map(|rule| rule.value.clone()).collect();
            let mut account = Account { span: Some(user.name.span), ..Account::new(rules, dialect) };
            for password in &user.passwords {
                account.add_password(password.value.clone(), secrets);
            }
            accounts.insert(user.name.value.clone(), Ok(account));
        }
        if accounts.is_empty() {
            accounts.insert(DEFAULT_USER.to_owned(), Ok(Account::default_from_spec(node, dialect, secrets)));
        }
        Users {
            origin: UsersOrigin::Declared(Some(deployment.name.span)),
            is_monitored: deployment.has_hello_channel(),
            are_rendered_lines: deployment.platform().has_plain_files() && !deployment.users.is_empty(),
            accounts,
            incomplete: None,
            service: deployment.platform().service(),
        }
    }

    /// The users that `user` lines or an ACL file declare. Unless `default` is one of them, it has all permissions, and
    /// `requirepass` as its password. Pass `None` if there is an ACL file: servers then ignore `requirepass`.
    pub fn from_rules(
        mut users: BTreeMap<String, Vec<AclRule>>,
        requirepass: Option<&[u8]>,
        dialect: AclDialect,
    ) -> Self {
        let login = match requirepass {
            Some(password) if !password.is_empty() => AclRule::AddPassword(Secret(password.to_vec())),
            _ => AclRule::NoPass,
        };
        users.entry(DEFAULT_USER.to_owned()).or_insert_with(|| Account::built_in(Some(login), dialect).rules);
        let accounts = users.into_iter().map(|(name, rules)| (name, Ok(Account::new(rules, dialect))));
        Users { origin: UsersOrigin::Declared(None), accounts: accounts.collect(), ..Users::default() }
    }

    /// Parses the reply to `ACL LIST`. What cannot be parsed is unknown.
    pub fn from_acl_list(lines: &[Vec<u8>], dialect: AclDialect) -> Self {
        let file = AclFile::parse(lines.join(&b'\n'));
        let mut accounts = BTreeMap::new();
        for (_, user) in file.users() {
            let account = match user.rules.errors.len() {
                0 => Ok(Account::new(user.rules.without_spans(), dialect)),
                count => Err(unparsable(count, "rule")),
            };
            accounts.insert(String::from_utf8_lossy(&user.name.value).into_owned(), account);
        }
        // Every server has a default user, and a line without a name may be for any user.
        let is_complete = !accounts.is_empty() && accounts.len() == lines.len();
        let incomplete = (!is_complete).then(|| unparsable(file.errors().count().max(1), "line"));
        Users { origin: UsersOrigin::Reported, accounts, incomplete, ..Users::default() }
    }

    /// The users of a running server that does not show them.
    pub fn unknown(reason: impl Into<String>) -> Self {
        Users { origin: UsersOrigin::Reported, incomplete: Some(reason.into()), ..Users::default() }
    }

    /// Records that there may be more users than these.
    pub fn mark_incomplete(&mut self, reason: impl Into<String>) {
        self.incomplete = Some(reason.into());
    }

    /// Why there may be more users than these. `None` if all are known.
    pub fn incomplete_reason(&self) -> Option<&str> {
        self.incomplete.as_deref()
    }

    /// `None` if there is no such user, or if its rules are unknown.
    pub fn get(&self, name: &str) -> Option<&Account> {
        self.accounts.get(name)?.as_ref().ok()
    }

    /// Each user in the order of the names, or why its rules are unknown.
    pub fn iter(&self) -> impl Iterator<Item = (&str, Result<&Account, &str>)> {
        self.accounts.iter().map(|(name, account)| (name.as_str(), account.as_ref().map_err(String::as_str)))
    }

    /// Reduces the users to what a managed service would report: only those for which `exists` is true, and without
    /// passwords.
    pub fn reduce_to_shown(&mut self, exists: impl Fn(&Account) -> bool) {
        self.accounts.retain(|_, account| account.as_ref().map_or(true, &exists));
        for account in self.accounts.values_mut().flatten() {
            account.passwords.clear();
        }
    }
}

fn unparsable(count: usize, noun: &str) -> String {
    format!("{} of ACL LIST cannot be parsed", pluralize(count, noun))
}

/// Whether the node has users that the spec determines.
fn has_acl(node: &AnyNode<'_>, dialect: AclDialect) -> bool {
    let deployment = node.deployment;
    if !deployment.is_sentinel() {
        return deployment.is_server();
    }
    // A spec passes a sentinel's `user` lines and `aclfile` on without reading them, so their users are unknown.
    let has_raw_users = [USER, ACLFILE].iter().any(|name| node.setting(name).is_some());
    let version_has_users =
        sentinel::behaviour(dialect.catalog, dialect.version).is_some_and(|behaviour| behaviour.users);
    version_has_users && !(has_raw_users && deployment.users.is_empty())
}

impl Account {
    /// Applies the rules in order, as a server does. The passwords and the sanitize flag are tracked here, and
    /// [`evaluate_rules`] computes the rest.
    fn new(rules: Vec<AclRule>, dialect: AclDialect) -> Self {
        let mut hashes = Vec::new();
        let mut skips_sanitizing = false;
        for rule in &rules {
            match rule {
                AclRule::AddHash(hash) => hashes.push(hash.0.clone()),
                AclRule::AddPassword(password) => hashes.push(password_hash(&password.0)),
                AclRule::RemoveHash(removed) => hashes.retain(|hash| *hash != removed.0),
                AclRule::RemovePassword(removed) => hashes.retain(|hash| *hash != password_hash(&removed.0)),
                AclRule::NoPass | AclRule::ResetPass => hashes.clear(),
                AclRule::Reset => {
                    hashes.clear();
                    skips_sanitizing = false;
                }
                AclRule::SkipSanitizePayload => skips_sanitizing = true,
                AclRule::SanitizePayload => skips_sanitizing = false,
                _ => {}
            }
        }
        hashes.sort();
        hashes.dedup();

        let mut permissions = evaluate_rules(&rules, dialect.catalog, dialect.version, dialect.channels_open);
        // `evaluate_rules` does not track the removal of single passwords.
        permissions.has_password = !hashes.is_empty();
        let passwords = hashes.into_iter().map(|hash| Password { reference: None, hash: Some(Secret(hash)) });
        Account { rules, passwords: passwords.collect(), permissions, skips_sanitizing, dialect, span: None }
    }

    /// The default user of a node whose spec has no users. Its password is `requirepass`.
    fn default_from_spec(node: &AnyNode<'_>, dialect: AclDialect, secrets: &dyn SecretSource) -> Self {
        let requirepass = node.setting(REQUIREPASS);
        let reference = requirepass.and_then(Setting::secret);
        // Some managed services generate a password if they get none.
        let has_password = reference.is_some() || node.platform().capabilities().always_has_password;
        let login = if has_password { None } else { Some(AclRule::NoPass) };

        let mut account = Account::built_in(login, dialect);
        account.permissions.has_password = has_password;
        account.span = requirepass.and_then(|setting| setting.value_span).or(Some(node.deployment.name.span));
        if let Some(reference) = reference {
            account.add_password(reference.clone().into(), secrets);
        }
        account
    }

    /// The default user of a server that declares none. `login` is its `nopass` or password rule, or `None` if the
    /// caller adds the password.
    fn built_in(login: Option<AclRule>, dialect: AclDialect) -> Self {
        let mut rules = vec![AclRule::On];
        rules.extend(login);
        rules.push(AclRule::AllKeys);
        // Redis 6.0 has no channel rules.
        if dialect.has_keyword("&") {
            rules.push(AclRule::AllChannels);
        }
        rules.push(AclRule::AllCommands);
        Account::new(rules, dialect)
    }

    /// Adds a password from the spec. It always takes effect, because rendered files put passwords after any rule that
    /// would remove them.
    fn add_password(&mut self, reference: UserPassword, secrets: &dyn SecretSource) {
        let secret = secrets.get(&reference.secret).filter(|secret| !secret.0.is_empty());
        let hash = secret.and_then(|secret| reference.sha256(&secret));
        let hash = hash.or_else(|| secrets.hash_only(&reference.secret)).map(Secret);
        let reference = if secrets.is_literal(&reference.secret) { None } else { Some(reference) };
        self.passwords.push(Password { reference, hash });
        self.permissions.nopass = false;
        self.permissions.has_password = true;
    }

    /// Its rules, without those that add or remove passwords. These can be printed.
    pub fn public_rules(&self) -> impl Iterator<Item = &AclRule> {
        self.rules.iter().filter(|rule| !rule.has_password() && **rule != AclRule::ResetPass)
    }

    pub fn can_log_in(&self) -> bool {
        self.permissions.enabled && (self.permissions.nopass || self.permissions.has_password)
    }

    /// Whether anyone can log in as this user.
    pub fn is_open(&self) -> bool {
        self.permissions.enabled && self.permissions.nopass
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
