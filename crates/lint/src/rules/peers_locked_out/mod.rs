//! Detects replicas and sentinels that cannot connect, because they have no credentials or protected mode blocks
//! them.

mod existing;

use cachewright_diagnostic::{Diagnostic, Diagnostics, Location, Span};
use cachewright_model::{Deployment, Model, Monitor, Node, Topology};

use crate::access::{
    Authentication, authentication, default_user, has_invalid_auth_settings, has_invalid_peer_password,
    is_non_empty, refuses_other_hosts,
};
use crate::rule;

rule!("peers-locked-out", group: Security, level: Error, enabled: ByDefault, checks: [existing::check => Links, check_deployments => SharedLogins]);

fn check_deployments(model: &Model, diagnostics: &mut Diagnostics) {
    for deployment in model.servers() {
        if deployment.is_standalone()
            || has_invalid_auth_settings(deployment)
            || has_invalid_peer_password(deployment)
        {
            continue;
        }
        diagnostics.extend(check_replicas(deployment));
        if let Topology::Sentinel { monitor, .. } = &deployment.topology
            && let Some(sentinel_set) = model.sentinel_set(&monitor.sentinel_set)
        {
            diagnostics.extend(check_sentinels(deployment, monitor, sentinel_set));
        }
        diagnostics.extend(check_protected_mode(model, deployment));
    }
}

/// Reports replicas that have no credentials although their primary requires authentication.
fn check_replicas(deployment: &Deployment) -> Option<Diagnostic> {
    let has_password = |node: &Node| {
        let names = ["masterauth", "primaryauth"];
        names.into_iter().any(|name| deployment.setting(node, name).is_some_and(is_non_empty))
    };
    if !deployment.has_replicas() || deployment.spec.replication.is_some() {
        return None;
    }
    let (auth_span, label) = auth_requirement(deployment)?;
    if deployment.nodes.iter().all(has_password) {
        return None;
    }
    let name = &deployment.name.value;
    let title =
        format!("the replicas of `{name}` cannot log in to their primaries: they have no credentials");
    Some(
        diagnostic(deployment, title)
            .label("its replicas log in to their primary")
            .related(auth_span, label)
            .help("add `replication = { user = \"replica\", password = { env = \"REPLICA_PASSWORD\" } }`: cachewright creates the user with the rights it needs")
            .note("replicas stay empty: the primary answers \"NOAUTH Authentication required.\""),
    )
}

/// Reports sentinels that have no credentials although the servers they monitor require authentication.
fn check_sentinels(
    deployment: &Deployment,
    monitor: &Monitor,
    sentinel_set: &Deployment,
) -> Option<Diagnostic> {
    let has_auth_pass = monitor.settings.get("auth-pass").is_some();
    if has_auth_pass || sentinel_set.auth.is_some() || sentinel_set.invalid_settings.contains("auth") {
        return None;
    }
    let (auth_span, label) = auth_requirement(deployment)?;
    let sentinel_set = &sentinel_set.name.value;
    let title = format!(
        "the sentinels `{sentinel_set}` cannot log in to `{}`: they have no credentials",
        deployment.name.value
    );
    let mut diagnostic = diagnostic(deployment, title);
    diagnostic.location = Location::Span(monitor.sentinel_set.span);
    Some(
        diagnostic
            .label("they monitor it")
            .related(auth_span, label)
            .help(format!("add `auth = {{ user = \"sentinel\", password = {{ env = \"SENTINEL_PASSWORD\" }} }}` to `[sentinels.{sentinel_set}]`: cachewright creates the user with the rights it needs"))
            .note("they consider its primary down, but never fail over"),
    )
}

/// The first server whose protected mode refuses replicas, sentinels or cluster nodes on other hosts.
pub(super) fn first_protected_node<'m>(model: &Model, deployment: &'m Deployment) -> Option<&'m Node> {
    let watched = matches!(deployment.topology, Topology::Sentinel { .. });
    let has_no_peers = deployment.is_standalone() || deployment.nodes.len() < 2;
    if has_no_peers && !watched {
        return None;
    }
    let remote = |node: &&Node| !model.host(node.host).is_loopback();
    deployment.nodes.iter().filter(remote).find(|node| refuses_other_hosts(deployment, node))
}

/// Reports servers whose protected mode refuses connections from peers on other hosts.
fn check_protected_mode(model: &Model, deployment: &Deployment) -> Option<Diagnostic> {
    let watched = matches!(deployment.topology, Topology::Sentinel { .. });
    let node = first_protected_node(model, deployment)?;
    let host = model.host(node.host);
    let name = &deployment.name.value;
    let title =
        format!("the servers of `{name}` refuse other hosts: protected mode is on and no password is set");
    let shared_password_help =
        "set one password for everyone: `replication = { password = { env = \"SESSIONS_PASSWORD\" } }`";
    let shared_password_help = if watched {
        format!("{shared_password_help}, and the same in `auth` of the sentinels")
    } else {
        shared_password_help.to_owned()
    };
    Some(
        diagnostic(deployment, title)
            .label("its servers need to reach each other")
            .related(
                host.address.span,
                format!("`{}` is on this host, which has no loopback address", node.id),
            )
            .help(format!("declare `users` and `replication`, or {shared_password_help}"))
            .help("or, if only trusted hosts can reach them, write `protected-mode = false` under `config`")
            .note("other servers and clients get \"DENIED …\""),
    )
}

fn diagnostic(deployment: &Deployment, title: String) -> Diagnostic {
    let span = deployment.spec.topology.map_or(deployment.name.span, |topology| topology.span);
    Diagnostic::new(RULE, span, title).owned_by(&deployment.name)
}

/// The span of the setting or user that makes a node require authentication, and a label for that span.
fn auth_requirement(deployment: &Deployment) -> Option<(Span, &'static str)> {
    let span = deployment.nodes.iter().find_map(|node| match authentication(deployment, node) {
        Authentication::Required(span) => Some(span),
        Authentication::NotRequired | Authentication::Unknown => None,
    })?;
    let label = match default_user(deployment) {
        Some(user) if user.derived_from.is_none() => {
            "the default user is declared here, and not open to everyone"
        }
        Some(_) if deployment.declares_users() => "with users declared, the default user is off",
        _ => "this requires a password",
    };
    Some((span, label))
}

#[cfg(test)]
mod tests {
    use cachewright_diagnostic::Level;

    use crate::example::Example;
    use crate::testing::{diagnose, rule_names};

    const NONE: [&str; 0] = [];
    const LOCKED: [&str; 1] = ["peers-locked-out"];
    const USERS: &str = "users.app = { passwords = [{ env = \"P\" }], rules = \"~* +@read\" }\n";
    const REPLICATION: &str = "replication = { user = \"replica\", password = { env = \"R\" } }\n";

    /// The finding for servers without authentication.
    const OPEN: [&str; 1] = ["open-server"];

    fn check_replicated(version: &str, address: &str, rest: &str) -> Vec<&'static str> {
        let first = if address.starts_with("10.") { "10.0.0.1" } else { "127.0.0.9" };
        rule_names(&format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"{first}\" }}\nb = {{ address = \"{address}\" }}\n\
             [redis.s]\nversion = \"{version}\"\ntopology = \"replicated\"\ninitial-primary = \"a\"\n\
             replicas = [\"b\"]\n{rest}"
        ))
    }

    fn watched(sentinel_set: &str, rest: &str, table: &str) -> Vec<&'static str> {
        rule_names(&format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"10.0.0.1\" }}\nb = {{ address = \"10.0.0.2\" }}\n\
             c = {{ address = \"10.0.0.3\" }}\n[sentinels.m]\nversion = \"7.2\"\nhosts = [\"a\", \"b\", \"c\"]\n{sentinel_set}\
             [redis.s]\nversion = \"7.2\"\ntopology = \"sentinel\"\ninitial-primary = \"a\"\nreplicas = [\"b\", \"c\"]\n\
             sentinel = {{ set = \"m\", quorum = 2{table} }}\n{rest}"
        ))
    }

    #[test]
    fn it_is_an_error_that_can_be_silenced() {
        let spec = &Example::failing(super::RULE).spec;
        assert_eq!(diagnose(spec)[0].level, Level::Error);
        let lints = "[lints]\npeers-locked-out = { level = \"allow\", reason = \"set by hand\" }\n";
        assert_eq!(rule_names(&format!("{spec}{lints}")), NONE);
    }

    #[test]
    fn replicas_need_credentials_if_the_primary_requires_them() {
        let password = "config.requirepass = { env = \"P\" }\n";
        for version in ["6.2", "7.2"] {
            assert_eq!(check_replicated(version, "10.0.0.2", USERS), LOCKED);
            assert_eq!(check_replicated(version, "10.0.0.2", &format!("{USERS}{REPLICATION}")), NONE);
            assert_eq!(check_replicated(version, "127.0.0.2", password), LOCKED);
            assert_eq!(
                check_replicated(
                    version,
                    "10.0.0.2",
                    &format!("{password}config.masterauth = {{ env = \"P\" }}\n")
                ),
                NONE
            );
            let open = format!(
                "{USERS}users.default = {{ rules = \"nopass ~* +@all\" }}\nconfig.protected-mode = false\n"
            );
            assert_eq!(check_replicated(version, "10.0.0.2", &open), OPEN, "{open}");
        }
    }

    #[test]
    fn protected_mode_refuses_other_hosts_from_7_0_on() {
        for (version, found) in
            [("6.0", OPEN), ("6.2", OPEN), ("7.0", LOCKED), ("7.2", LOCKED), ("8.0", LOCKED)]
        {
            assert_eq!(check_replicated(version, "10.0.0.2", ""), found, "{version}");
            assert_eq!(check_replicated(version, "127.0.0.2", ""), NONE);
            assert_eq!(check_replicated(version, "localhost", ""), NONE);
            assert_eq!(check_replicated(version, "10.0.0.2", "config.protected-mode = false\n"), OPEN);
        }
        // There is a user for replication, but the default user still needs no password.
        assert_eq!(check_replicated("7.2", "10.0.0.2", REPLICATION), LOCKED);
        assert_eq!(
            check_replicated("7.2", "10.0.0.2", "replication = { password = { env = \"R\" } }\n"),
            NONE
        );
    }

    #[test]
    fn sentinels_need_credentials_too() {
        let auth = "auth = { user = \"sentinel\", password = { env = \"S\" } }\n";
        let users = format!("{USERS}{REPLICATION}");
        assert_eq!(watched("", &users, ""), LOCKED);
        assert_eq!(watched(auth, &users, ""), NONE);
        assert_eq!(watched("", USERS, ""), [LOCKED, LOCKED].concat(), "one for each cause");
        let explicit = ", auth-user = \"app\", auth-pass = { env = \"P\" }";
        assert_eq!(watched("", &users, explicit), ["peers-lack-rights"], "it can log in, but lacks rights");
        let password = "replication = { password = { env = \"R\" } }\n";
        assert_eq!(watched("", password, ""), LOCKED);
        assert_eq!(watched("auth = { password = { env = \"R\" } }\n", password, ""), NONE);
    }

    #[test]
    fn unreadable_values_are_reported_once() {
        for broken in [
            "replication = 3\n",
            "config = 3\n",
            "users = 3\n",
            "users.app = 3\n",
            "config.requirepass = \"pw\"\n",
        ] {
            assert_eq!(check_replicated("7.2", "10.0.0.2", broken).len(), 1, "{broken}");
        }
        assert_eq!(check_replicated("7.2", "10.0.0.2", &format!("{USERS}replication = 3\n")).len(), 1);
        assert_eq!(watched("auth = 3\n", &format!("{USERS}{REPLICATION}"), ""), ["wrong-type"]);
    }

    #[test]
    fn unmanaged_users_are_not_reported() {
        assert_eq!(check_replicated("7.2", "10.0.0.2", "config.user = \"metrics off -@all +ping\"\n"), NONE);
        assert_eq!(check_replicated("7.2", "10.0.0.2", "config.aclfile = \"/etc/users.acl\"\n"), NONE);
    }
}
