//! Replicas and sentinels that log in with their TLS certificates. No setting has their password then, so no user can read
//! it with `CONFIG GET`, and a false primary gets none.

use cachewright_diagnostic::{Diagnostic, Spanned, builtin};
use cachewright_servers::catalog::Target;
use cachewright_servers::names::TLS_AUTH_CLIENTS_USER;

use super::context::Lowering;
use crate::Tls;
use crate::spec::{AuthClients, DeploymentSpec};
use crate::users::DEFAULT_USER;

/// The user of a `replication` table that has no password. `None`, with an error, if no certificate can log in as it.
pub(super) fn user(
    lowering: &mut Lowering<'_>,
    name: &Spanned<String>,
    spec: &DeploymentSpec,
    tls: Option<&Tls>,
    target: &Target,
) -> Option<Spanned<String>> {
    let table = spec.replication.as_ref()?;
    if table.password.is_some() || lowering.has_unreadable_replication(name, table) {
        return None;
    }
    let user = table.user.as_ref().filter(|user| user.value != DEFAULT_USER);
    let asks_for_certificate = spec
        .tls
        .as_ref()
        .is_some_and(|tls| tls.auth_clients.is_none_or(|clients| clients.value != AuthClients::No));
    let requirement = if user.is_none() {
        "a `user` other than the default one"
    } else if !target.has_directive(TLS_AUTH_CLIENTS_USER) {
        "Redis 8.6 or Valkey 9.0"
    } else if !tls.is_some_and(|tls| tls.replication) {
        "a `tls` table that the replicas use"
    } else if !asks_for_certificate {
        "another value of `tls.auth-clients`"
    } else {
        lowering.diagnostics.extend(shared_certificate(lowering, name, spec));
        return user.cloned();
    };
    let title = format!("`replication` of `{}` needs `password`", name.value);
    lowering.diagnostics.push(
        Diagnostic::new(builtin::MISSING_KEY, table.span, title)
            .help("add `password.env = \"NAME\"`")
            .note(format!("without it, replicas log in with their certificates, which needs {requirement}"))
            .owned_by(name),
    );
    None
}

/// Reports sentinels that have the certificate of the servers, and so would be logged in as the replicas' user.
fn shared_certificate(
    lowering: &Lowering<'_>,
    name: &Spanned<String>,
    spec: &DeploymentSpec,
) -> Option<Diagnostic> {
    let sentinels = lowering.spec.sentinels.get(spec.sentinel.as_ref()?.sentinel_set.as_ref()?)?;
    let user = sentinels.auth.as_ref()?.user.as_ref()?;
    let own = sentinels.tls.as_ref()?.cert_file.as_ref()?;
    let servers = spec.tls.as_ref()?.cert_file.as_ref()?;
    // Containers can have different files at one path.
    if own.value != servers.value || !spec.platform().has_hosts() {
        return None;
    }
    let title = format!(
        "the sentinels of `{}` log in with their certificate, but have that of the servers",
        name.value
    );
    Some(
        Diagnostic::new(builtin::CONTRADICTORY_SETTINGS, own.span, title)
            .related(servers.span, "this one must have the name of the replicas' user")
            .help(format!("give the sentinels a certificate with the common name `{}`", user.value))
            .owned_by(name),
    )
}

#[cfg(test)]
mod tests {
    use crate::testing::{lower_spec, rule_names};

    const SPEC: &str = "[valkey.s]\nversion = '9.0'\ntopology = 'sentinel'\ninitial-primary = '10.0.0.1'\n\
        replicas = ['10.0.0.2']\nsentinel = { set = 'main', quorum = 1 }\nreplication.user = 'replica'\n\
        tls = { cert-file = '/server.pem', key-file = '/server.key', ca-cert-file = '/ca.pem' }\n\
        [sentinels.main]\nversion = '9.0'\nhosts = ['10.0.0.1']\nauth = { user = 'sentinel', password.env = 'S' }\n\
        tls = { cert-file = '/sentinel.pem', key-file = '/sentinel.key', ca-cert-file = '/ca.pem' }\n";

    #[test]
    fn no_link_to_a_server_has_a_password() {
        assert_eq!(rule_names(SPEC), [""; 0]);
        let model = lower_spec(SPEC, &[]).model.unwrap();
        let users: Vec<_> = model.fleet().links().iter().map(crate::links::Link::certificate_user).collect();
        assert!(
            users.contains(&Some("replica")) && users.contains(&Some("sentinel")) && !users.contains(&None)
        );
        assert_eq!(model.deployments[0].user("replica").unwrap().passwords.len(), 0);
    }

    #[test]
    fn a_login_that_cannot_work_is_an_error() {
        for (from, to, rule) in [
            ("version = '9.0'\ntopology", "version = '8.1'\ntopology", "missing-key"),
            ("user = 'replica'", "user = 'default'", "missing-key"),
            ("'/server.key',", "'/server.key', auth-clients = 'no',", "missing-key"),
            ("'/server.key',", "'/server.key', replication = false,", "missing-key"),
            ("/sentinel.pem", "/server.pem", "contradictory-settings"),
            ("user = 'replica'", "user = 'replica'\nreplication.pasword.env = 'R'", "unknown-key"),
        ] {
            assert_eq!(rule_names(&SPEC.replace(from, to)), [rule], "{to}");
        }
    }
}
