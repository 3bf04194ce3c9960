//! The users that a node of a spec has once it runs.

use cachewright_servers::catalog::sentinel;
use cachewright_servers::names::{ACLFILE, REQUIREPASS, USER};
use cachewright_servers::text::acl::AclRule;

use crate::Server;
use crate::users::{AclDialect, Password, User, Users, UsersOrigin};

impl Users {
    /// The users of the node's set, or else the built-in default user. Their passwords are only references.
    pub(crate) fn from_spec(node: &Server<'_>, dialect: AclDialect) -> Self {
        let set = node.set;
        if !has_acl(node, dialect) {
            return Users::default();
        }
        let known =
            if set.users.is_empty() { [default_user(node, dialect)].into() } else { set.users.clone() };
        let mut users = Users::new(UsersOrigin::Declared(Some(set.name.span)), known).in_dialect(dialect);
        users.is_monitored = set.has_hello_channel();
        users.are_rendered_lines = set.platform.has_plain_files() && !set.users.is_empty();
        users.service = set.platform.service();
        users
    }
}

/// The default user of a node whose spec has no users. Its password is `requirepass`.
fn default_user(node: &Server<'_>, dialect: AclDialect) -> User {
    let requirepass = node.config.setting(REQUIREPASS);
    let span = requirepass.and_then(|setting| setting.value_span).unwrap_or(node.set.name.span);
    let reference = requirepass.and_then(|setting| setting.secret().cloned());
    let password = reference.map(|secret| Password { reference: Some(secret.into()), hash: None, span });
    let mut user = User::built_in(password, span, dialect);
    // Some managed services generate a password if they get none.
    if node.set.platform.capabilities().always_has_password {
        user.rules.retain(|rule| rule.value != AclRule::NoPass);
        user.has_generated_password = true;
    }
    user
}

/// Whether the node has users that the spec determines.
fn has_acl(node: &Server<'_>, dialect: AclDialect) -> bool {
    let set = node.set;
    if !set.is_sentinel() {
        return set.is_server();
    }
    // A spec passes a sentinel's `user` lines and `aclfile` on without reading them, so their users are unknown.
    let has_raw_users = [USER, ACLFILE].iter().any(|name| node.config.setting(name).is_some());
    let version_has_users =
        sentinel::behaviour(dialect.catalog, dialect.version).is_some_and(|behaviour| behaviour.users);
    version_has_users && !(has_raw_users && set.users.is_empty())
}
