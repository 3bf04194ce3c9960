//! Detects a server that other hosts can use without a password or client certificate.
//!
//! What makes a server reachable depends on how it runs:
//!
//! - On a host, its addresses do: [`check_deployment`].
//! - In a container of a spec, a published port does: [`check_published`].
//! - In an existing container, a published port or the host's network does: [`check_container`].

use cachewright_diagnostic::{Diagnostic, Level, Span};
use cachewright_model::access::{
    Authentication, Reachability, authentication, default_user, is_harmless, node_reachability,
    protected_mode_applies, requires_client_certificate,
};
use cachewright_model::runtime::{NetworkMode, PortScope, Runtime};
use cachewright_model::{ConfigValue, Host, ListenAddress, Node, NodeKind, Origin, Part, Server, ServerSet};
use cachewright_servers::names::{BIND, PORT, PROTECTED_MODE, TLS_AUTH_CLIENTS, TLS_PORT};
use cachewright_servers::value::Value;

use super::ignored_variable::{ignored_password, password_help};
use super::open_sentinels::{open_sentinels, password_of_servers};
use crate::access::{has_invalid_auth_settings, has_written_nopass, password_step};
use crate::runtime::{HostedServer, hosted_runtime};
use crate::{Context, checks, rule};

rule!("open-server", group: Security, level: Warning, enabled: ByDefault, needs: Settings);
checks!(Fleet(check));

fn check(cx: &Context<'_>) {
    if hosted_runtime(cx.fleet).is_some_and(Runtime::is_container) {
        return cx
            .report_all(HostedServer::new(cx.fleet).as_ref().and_then(|server| check_container(cx, server)));
    }
    for deployment in cx.fleet.servers().filter(|deployment| !has_invalid_auth_settings(deployment)) {
        // In a container, this only shows that no login is needed. The finding is then about the published port.
        let open = check_deployment(cx, deployment);
        if !deployment.platform.has_containers() {
            cx.report_all(open);
        } else if open.is_some() {
            cx.report_all(check_published(cx, deployment, auth_help(deployment)));
        }
    }
    cx.report_all(cx.fleet.sentinel_sets().filter_map(|set| check_named_sentinels(cx, set)));
    // A memcached on a host is left to `memcached-on-all-interfaces` and `public-plaintext`.
    for server in cx
        .fleet
        .memcached()
        .flat_map(ServerSet::servers)
        .filter(|server| server.requires_authentication() == Some(false))
    {
        cx.report_all(check_published(cx, server.set, "set `auth-file`"));
    }
}

/// Reports sentinels that need no login, and that listen on all addresses although nobody has asked for that.
fn check_named_sentinels(cx: &Context<'_>, set: &ServerSet) -> Option<Diagnostic> {
    let is_on_all_by_default = |node: &Node| {
        let is_derived =
            node.config.setting(BIND).is_some_and(|bind| matches!(bind.origin, Origin::Derived(..)));
        is_derived && set.server(node).listen_addresses().iter().any(ListenAddress::is_wildcard)
    };
    // `open-sentinels` reports those.
    if password_of_servers(cx.fleet, set).is_some() {
        return None;
    }
    let node = open_sentinels(cx.fleet, set).find(|node| is_on_all_by_default(node))?;
    let title = format!("{set} need no password, and listen on every network of their hosts");
    Some(
        cx.finding(set.name.span, title)
            .related(cx.fleet.host(node.host).address.span, "a name does not say which address to listen on")
            .help(
                "set `requirepass = { env = \"…\" }` under their `config`, or `bind` to a private IP address",
            )
            .owned_by(set.owner()),
    )
}

/// Reports a container of a spec that needs no login. Like any container, it is only open if its port is published.
fn check_published(cx: &Context<'_>, deployment: &ServerSet, login_help: &str) -> Option<Diagnostic> {
    let port = deployment.published_port.filter(|port| !port.is_loopback)?;
    let advice = deployment.platform.advice();
    let title = format!("anyone who can reach `{}` can use it without a password", deployment.name.value);
    let mut diagnostic = cx
        .finding(port.span, title)
        .label(advice.published.as_deref()?)
        .help(format!("if all clients run on this machine, write `publish = \"127.0.0.1:{}\"`", port.number))
        .help(format!("or {login_help}"));
    diagnostic.notes.extend(advice.firewall.clone());
    Some(diagnostic.owned_by(&deployment.name))
}

/// Reports the most widely reachable node that needs no login. The checks for containers use this as a test for an open
/// default user.
fn check_deployment(cx: &Context<'_>, deployment: &ServerSet) -> Option<Diagnostic> {
    let reach_of = |node: &Node| open_reach(cx.fleet.host(node.host), deployment.server(node));
    let reachable = deployment.nodes.iter().filter_map(|node| Some((reach_of(node)?, node)));
    let (reach, node) = reachable.max_by_key(|(reach, _)| *reach)?;
    let name = &deployment.name.value;
    let title = if reach == Reachability::Internet {
        format!("`{name}` is open to the internet without a password")
    } else {
        format!("anyone who can reach `{name}` can use it without a password")
    };
    let host = cx.fleet.host(node.host);
    let Unprotected { span, label, note } = why_unprotected(deployment, node);
    let mut diagnostic = cx
        .finding(span, title)
        .label(label)
        .related(host.address.span, format!("`{}` listens on this address", node.id))
        .help_for_spec(auth_help(deployment))
        .help_for_files(format!(
            "{}, or let it listen only where trusted clients are (`bind`)",
            password_step(deployment)
        ))
        .note(note);
    if reach == Reachability::Internet {
        diagnostic.level = Level::Error;
    }
    Some(diagnostic.owned_by(name))
}

/// From where anyone can use a server without a login. `None` if only its own host can, or if that is not known.
fn open_reach(host: &Host, Server { set, node, config }: Server<'_>) -> Option<Reachability> {
    // If the build lacks the TLS that the spec asks for, the server might require certificates once that is fixed.
    let is_tls_known = !set.is_unknown(&[PORT, TLS_PORT, TLS_AUTH_CLIENTS]) && !set.lacks(&[Part::Tls]);
    // A default user that can only show the server's state may stay open.
    let is_default_harmless = default_user(set).is_some_and(|user| is_harmless(user.permissions()));
    let admits_anyone = authentication(set, node) == Authentication::NotRequired
        && !protected_mode_applies(&node.config)
        && !requires_client_certificate(node);
    if is_default_harmless || !is_tls_known || !admits_anyone {
        return None;
    }
    node_reachability(host, config).filter(|reach| *reach > Reachability::Host)
}

/// Help text that explains how to turn on authentication in a spec with this topology.
fn auth_help(deployment: &ServerSet) -> &'static str {
    if default_user(deployment).is_some_and(|user| user.is_declared) {
        "remove `nopass` from the rules of `default` and give it a `password`, or declare other users and remove `default`"
    } else if deployment.is_standalone() {
        "declare `users`, or set `requirepass = { env = \"…\" }` under `config`"
    } else {
        "declare `users` and `replication`, or one password for everyone: `replication = { password = { env = \"…\" } }`"
    }
}

/// Why protected mode does not keep other hosts out.
struct Unprotected {
    span: Span,
    label: &'static str,
    note: &'static str,
}

fn why_unprotected(deployment: &ServerSet, node: &Node) -> Unprotected {
    if let Some(user) = default_user(deployment)
        && user.is_declared
    {
        return Unprotected {
            span: user.name.span,
            label: "it needs no password, and can do more than show the server's state",
            note: "every connection is the default user until it logs in",
        };
    }
    if let Some(setting) = node.config.setting(PROTECTED_MODE)
        && setting.value == ConfigValue::Known(Value::Bool(false))
        && let Some(span) = setting.origin.span()
    {
        return Unprotected {
            span,
            label: "this lets other hosts in",
            note: "protected mode would refuse other hosts as long as no password is set",
        };
    }
    Unprotected {
        span: deployment.name.span,
        label: "no `users` and no password",
        note: "before 7.0, protected mode ends as soon as `bind` is set, and cachewright always sets it",
    }
}

/// The line that exposes a container to other hosts: a published port, or the host's network.
pub(super) struct PublicEntry {
    span: Span,
    label: &'static str,
    /// How to close the entry.
    remedy: &'static str,
}

/// How other hosts get into a container without a login. `None` if they cannot, or if that is unknown.
pub(super) fn public_entry(server: &HostedServer<'_>) -> Option<PublicEntry> {
    let is_unprotected = match server.kind() {
        NodeKind::Server => open_reach(server.host, **server).is_some(),
        NodeKind::Sentinel => {
            server.listeners()?.plain.is_some() && server.config.bool_equals(PROTECTED_MODE, false)
        }
        // memcached has no protected mode.
        NodeKind::Memcached => true,
    };
    let listeners = server.listeners()?;
    if !is_unprotected || server.requires_login()? || server.loopback_bind().is_some() {
        return None;
    }
    if let Some(network) = server.runtime.network.mode.filter(|network| network.value == NetworkMode::Host) {
        if listeners.plain.is_none() && listeners.tls.is_none() {
            return None;
        }
        return Some(PublicEntry {
            span: network.span,
            label: "it listens on the host's network",
            remedy: "listen on 127.0.0.1 only",
        });
    }
    // A TLS port that requires a client certificate is not open.
    let needs_certificate =
        server.directives().is_some_and(|config| config.has_flag(TLS_AUTH_CLIENTS, "yes"));
    let port =
        server.public_port().filter(|port| !needs_certificate || listeners.tls != Some(port.target))?;
    let advice = server.runtime.platform.advice();
    Some(match port.scope {
        PortScope::LoadBalancer => PublicEntry {
            span: port.span,
            label: "published by a load balancer",
            remedy: "use a `ClusterIP` Service",
        },
        _ => PublicEntry {
            span: port.span,
            label: advice.published.as_deref()?,
            remedy: advice.unpublish.as_deref()?,
        },
    })
}

/// Reports an existing container that is open to other hosts, or else one whose passwords keep no client out.
fn check_container(cx: &Context<'_>, server: &HostedServer<'_>) -> Option<Diagnostic> {
    // `unset-variable` reports the cause.
    if server.runtime.start.has_unset_password {
        return None;
    }
    let Some(PublicEntry { span: entry, label, remedy }) = public_entry(server) else {
        return check_unused_passwords(cx, server);
    };
    let title = format!("anyone who can reach {server} can use it without a password");
    let mut diagnostic = match ignored_password(server) {
        Some(variable) => cx
            .finding(variable.span, format!("{title}: it ignores `{}`", variable.value))
            .related(entry, label),
        None => cx.finding(entry, title).label(label),
    };
    // The note on firewalls is about published ports, so it does not apply to the host's network.
    if server.runtime.network.mode.is_none() {
        diagnostic.notes.extend(server.runtime.platform.advice().firewall.clone());
    }
    Some(
        diagnostic
            .help(format!("if no client connects from outside, {remedy}"))
            .help(format!("or {}", password_help(server))),
    )
}

/// Reports users with passwords beside an open default user. A private network needs no password, but someone who
/// sets passwords expects them to keep others out.
fn check_unused_passwords(cx: &Context<'_>, server: &HostedServer<'_>) -> Option<Diagnostic> {
    server.redis()?;
    let deployment = server.set;
    let is_cut_off =
        server.runtime.network.mode.is_some_and(|network| network.value == NetworkMode::Disabled);
    if is_cut_off || has_invalid_auth_settings(deployment) || server.loopback_bind().is_some() {
        return None;
    }
    // Only go on if the default user is open.
    open_reach(server.host, **server)?;
    // Someone who has written down the rules of `default` has seen that it is open.
    if has_written_nopass(deployment) {
        return None;
    }
    let user = deployment.users.iter().find(|user| !user.passwords.is_empty())?;
    let title = format!("{server} has users with passwords, but anyone can use it without one");
    Some(
        cx.finding(user.name.span, title)
            .help("once all clients log in, add `user default off`")
            .note("every connection is the default user until it logs in, and that user may do everything"),
    )
}

#[cfg(test)]
mod tests {
    use cachewright_diagnostic::Level;

    use crate::testing::{diagnose, rule_names};

    const NONE: [&str; 0] = [];
    const OPEN: [&str; 1] = ["open-server"];
    const OFF: &str = "config.protected-mode = false\n";

    fn spec(version: &str, address: &str, rest: &str) -> String {
        format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"{address}\" }}\n\
             [redis.s]\nversion = \"{version}\"\ntopology = \"standalone\"\nhosts = [\"a\"]\n{rest}"
        )
    }

    fn check_on_address(version: &str, address: &str, rest: &str) -> Vec<&'static str> {
        rule_names(&spec(version, address, rest))
    }

    #[test]
    fn protected_mode_helps_from_7_0_on() {
        for version in ["6.0", "6.2"] {
            assert_eq!(check_on_address(version, "10.0.0.1", ""), OPEN);
            assert_eq!(check_on_address(version, "127.0.0.1", ""), NONE);
        }
        for version in ["7.0", "7.2", "8.0"] {
            assert_eq!(check_on_address(version, "10.0.0.1", ""), ["clients-locked-out"]);
            assert_eq!(check_on_address(version, "10.0.0.1", OFF), OPEN);
            assert_eq!(check_on_address(version, "cache.internal", OFF), OPEN);
            assert_eq!(check_on_address(version, "127.0.0.1", OFF), NONE);
            assert_eq!(check_on_address(version, "localhost", OFF), NONE);
        }
        let everywhere = format!("{OFF}config.bind = \"*\"\n");
        assert_eq!(check_on_address("7.2", "127.0.0.1", &everywhere), OPEN);
        let loopback = format!("{OFF}config.bind = \"127.0.0.1 -::1\"\n");
        assert_eq!(check_on_address("7.2", "10.0.0.1", &loopback), NONE);
    }

    #[test]
    fn a_container_is_only_open_if_its_port_is_published() {
        let on_compose = |rest: &str| {
            rule_names(&format!(
                "format = 1\nname = \"x\"\nplatform = \"compose\"\n\
                 [redis.s]\nversion = \"7.2\"\ntopology = \"standalone\"\n{rest}"
            ))
        };
        assert_eq!(on_compose(""), NONE);
        assert_eq!(on_compose("container.publish = '127.0.0.1:6379'\n"), [""; 0]);
        assert_eq!(on_compose("container.publish = 6379\n"), ["clients-locked-out"]);
        assert_eq!(on_compose(&format!("container.publish = 6379\n{OFF}")), OPEN);
    }

    #[test]
    fn a_public_address_makes_it_an_error() {
        assert_eq!(diagnose(&spec("7.2", "8.8.8.8", OFF))[0].level, Level::Error);
        assert_eq!(diagnose(&spec("7.2", "10.0.0.1", OFF))[0].level, Level::Warning);
    }

    #[test]
    fn servers_that_authenticate_clients_are_not_open() {
        for closed in [
            "config.requirepass = { env = \"P\" }\n",
            "users.app = { password = { env = \"P\" }, rules = \"~* +get\" }\n",
            "users.default = { rules = \"nopass +ping +info\" }\n",
            "config.aclfile = \"/etc/users.acl\"\n",
            "tls = { cert-file = \"/c\", key-file = \"/k\", ca-cert-file = \"/ca\" }\n",
        ] {
            assert_eq!(check_on_address("7.2", "10.0.0.1", &format!("{OFF}{closed}")), NONE, "{closed}");
        }
        for open in [
            "users.default = { rules = \"nopass ~* +@read\" }\n",
            "tls = { cert-file = \"/c\", key-file = \"/k\", auth-clients = \"no\" }\n",
            "tls = { cert-file = \"/c\", key-file = \"/k\", ca-cert-file = \"/ca\", auth-clients = \"optional\" }\n",
            "tls = { cert-file = \"/c\", key-file = \"/k\", ca-cert-file = \"/ca\", port = 6380 }\n",
        ] {
            assert_eq!(check_on_address("7.2", "10.0.0.1", &format!("{OFF}{open}")), OPEN, "{open}");
        }
    }
}
