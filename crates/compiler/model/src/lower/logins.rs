//! The credentials that servers, sentinels and `drift` log in with.

use cachewright_diagnostic::Spanned;

use crate::Login;
use crate::spec::{CredentialsSpec, ObserverSpec, ReplicationSpec};

/// The credentials that replicas authenticate with; `None` if they have no password.
pub(super) fn replication_login(table: &Spanned<ReplicationSpec>) -> Option<Login> {
    Some(Login { user: table.user.clone(), password: table.password.clone()? })
}

/// The credentials that sentinels authenticate with; `None` if the password is missing.
pub(super) fn login(credentials: &Spanned<CredentialsSpec>) -> Option<Login> {
    Some(Login { user: credentials.user.clone(), password: credentials.password.clone()? })
}

/// The user that `cachewright drift` logs in as.
pub(super) fn observer(credentials: &Spanned<ObserverSpec>) -> Option<Login> {
    Some(Login { user: Some(credentials.user.clone()?), password: credentials.password.clone()? })
}
