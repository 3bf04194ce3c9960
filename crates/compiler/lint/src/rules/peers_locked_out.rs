//! Detects servers and sentinels that cannot connect to each other: they lack a password, or protected mode blocks
//! them.
//!
//! A [`Link`] is a connection that one server or sentinel (its `client`) opens to another (its `server`). For each
//! link, the rule checks the server's protected mode, and then the password. The permissions of the user are left to
//! `peers-lack-permissions`.

use std::collections::BTreeSet;

use cachewright_diagnostic::{Diagnostic, Fact, Level, Rule, Span};
use cachewright_model::access::{Authentication, authentication, default_user, refuses_other_hosts};
use cachewright_model::failover::{ObstacleKind, ObstacleRule};
use cachewright_model::links::{Link, LinkEnd, LinkKind, PeerCredentials, Route};
use cachewright_model::peers::Peer;
use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{Fleet, Origin, Topology};
use cachewright_servers::names::{BIND, MASTERAUTH, PROTECTED_MODE, REQUIREPASS};

use crate::access::has_invalid_auth_settings;
use crate::{Context, checks, rule};

rule!("peers-locked-out", group: Security, level: Error, enabled: ByDefault, needs: Links);
checks!(Fleet(check));
inventory::submit!(ObstacleRule { rule: RULE, covers: |kind| matches!(kind, ObstacleKind::PeerLogin) });

const SHARED_PASSWORD: &str = "`replication = { password = { env = \"SESSIONS_PASSWORD\" } }`";

fn check(cx: &Context<'_>) {
    let mut reported = BTreeSet::new();
    let links = cx.fleet.links();
    for link in &links {
        if has_invalid_auth_settings(link.server.set) {
            continue;
        }
        let Some(diagnostic) = check_protected_mode(cx.fleet, link).or_else(|| check_password(link, &links))
        else {
            continue;
        };
        // A client that fails on several links is reported for the one that it opens first.
        if reported.insert((diagnostic.owner.clone(), diagnostic.span())) {
            cx.report(diagnostic);
        }
    }
}

fn diagnostic(link: &Link<'_>, span: Span, reason: &str) -> Diagnostic {
    broken_link(RULE, link, span, reason)
}

/// A finding that says which connection fails, and what follows from that. `reason` ends its title. `incomplete-tls`
/// uses this too.
pub(super) fn broken_link(rule: &'static Rule, link: &Link<'_>, span: Span, reason: &str) -> Diagnostic {
    let Link { client, server, .. } = link;
    let (problem, note) = match link.kind {
        LinkKind::Replication => {
            (format!("{client} cannot replicate from {server}"), "it starts, but never gets any data")
        }
        LinkKind::FutureReplication => (
            format!("after a failover, {client} cannot replicate from {server}"),
            "every other server then becomes a replica of the new primary",
        ),
        LinkKind::LikelyReplication => (
            format!("as a replica, {client} cannot sync"),
            "this only matters if the cluster has replicas, which its files do not show",
        ),
        LinkKind::Cluster => (
            format!("{client} cannot connect to {server}"),
            "clients that are redirected to it fail, and so do nodes that move keys",
        ),
        LinkKind::Monitoring(_) => (
            format!("{client} cannot monitor {server}"),
            "it considers the server down, and cannot complete a failover",
        ),
        LinkKind::LikelyVoting => (
            format!("{client} cannot get a vote from a sentinel with the same users"),
            "a failover needs the votes of a majority of the sentinels",
        ),
        LinkKind::Voting { .. } => (
            format!("{client} cannot ask {server} for its vote"),
            "a failover needs the votes of a majority of the sentinels",
        ),
    };
    let level = if matches!(link.kind, LinkKind::LikelyReplication) { Level::Warning } else { rule.level };
    Diagnostic { level, owner: server.owner(), ..Diagnostic::new(rule, span, format!("{problem}: {reason}")) }
        .note(note)
}

/// The declarations of the servers whose protected mode this rule reports: both ends of each refused connection, if
/// they are in protected mode. Such servers also refuse clients, which has the same fix and needs no second finding.
pub fn refusing_peers(fleet: &Fleet<'_>) -> BTreeSet<Span> {
    let mut declarations = BTreeSet::new();
    for link in fleet.links() {
        if refusal(fleet, &link).is_some() && !has_invalid_auth_settings(link.server.set) {
            let ends = [link.client, link.server].into_iter().filter(is_protected);
            declarations.extend(ends.map(|end| end.declaration().span));
        }
    }
    declarations
}

fn is_protected(end: &LinkEnd<'_>) -> bool {
    // Unlike a server, a sentinel has protected mode off by default.
    let is_off = end.is_sentinel() && end.config.setting(PROTECTED_MODE).is_none();
    !is_off && refuses_other_hosts(end.set, end.node)
}

/// How sure it is that a server's protected mode refuses a client.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Refusal {
    Certain,
    /// No line turns protected mode on. It is on by default, but the input does not show whether the build changes that.
    ByDefault,
}

/// Whether protected mode refuses the link. `None` if it does not, or if that is unknown.
fn refusal(fleet: &Fleet<'_>, link: &Link<'_>) -> Option<Refusal> {
    if link.route == Route::MayBeLoopback || !is_protected(&link.server) {
        return None;
    }
    if fleet.knowledge.known.has(Fact::ProtectedMode) || link.server.config.span(PROTECTED_MODE).is_some() {
        return Some(Refusal::Certain);
    }
    // The input as a whole does not show the default, but what was read about this one server may.
    let server = link.server.peer()?;
    // Someone else's image may be built with another default.
    let has_custom_image =
        server.runtime().is_some_and(|runtime| runtime.is_container() && runtime.image.known.is_none());
    // The version only matters if there is a `bind` line, which turns protected mode off before 7.0.
    let known = server.knowledge.known;
    let has_known_default =
        known.has(Fact::ProtectedMode) && (known.has(Fact::Version) || link.server.config.is_unset(BIND));
    (has_known_default && !has_custom_image).then_some(Refusal::ByDefault)
}

fn check_protected_mode(fleet: &Fleet<'_>, link: &Link<'_>) -> Option<Diagnostic> {
    let refusal = refusal(fleet, link)?;
    let set = link.server.set;
    // Point at a handwritten `protected-mode`, or else at the topology, or else at the line that creates the link.
    let span = match link.server.config.setting(PROTECTED_MODE).map(|setting| setting.origin) {
        _ if refusal == Refusal::ByDefault => None,
        None | Some(Origin::Derived(..)) => set.topology_span,
        Some(origin) => origin.span(),
    };
    // A replica's own file is the one to edit, although the line of a sentinel leads to it.
    let upstream = link
        .server
        .peer()
        .filter(|_| link.written_port.is_none() && link.server.runtime().is_none())
        .and_then(Peer::replicaof);
    let span = span.or(upstream.map(|address| address.span));
    let for_sentinels = match set.topology {
        Topology::Sentinel { .. } => ", and the same in `auth` of the sentinels",
        _ => "",
    };
    let mut found =
        diagnostic(link, span.unwrap_or(link.span), "protected mode is on, and no password is set");
    if link.server.is_sentinel() {
        return Some(
            found.help("give all sentinels the same `requirepass`, and give that password to their clients"),
        );
    }
    if refusal == Refusal::ByDefault {
        found.level = Level::Warning;
        found = found
            .note("that is the default, except in the official container images; it also refuses clients");
    }
    Some(
        found
            .help_for_files(
                "set `requirepass` and `masterauth` on all servers, and give the password to sentinels and clients",
            )
            .help_for_spec(format!(
                "declare `users` and `replication`, or set one password for everyone: {SHARED_PASSWORD}{for_sentinels}"
            ))
            .help_for_spec("or, if only trusted hosts can reach them, write `protected-mode = false` under `config`"),
    )
}

/// Reports a client that sends no password where one is required, sends one where there is none, or sends a wrong one.
fn check_password(link: &Link<'_>, links: &[Link<'_>]) -> Option<Diagnostic> {
    let PeerCredentials { user, password } = link.credentials()?;
    let server = link.server;
    let required = authentication(server.set, server.node);
    let Some(password) = password else {
        let Authentication::Required(span) = required else { return None };
        return Some(missing_password(link, span));
    };
    if required == Authentication::NotRequired {
        // A sentinel ignores a failed login. A replica gives up (`syncWithMaster` in replication.c). A login with a
        // user name does not depend on the default user, which is the one that is open.
        if user.is_some() || !link.kind.is_replication() {
            return None;
        }
        return Some(
            diagnostic(link, password.origin, "it sends a password to a server that has none")
                .help_for_files("give all servers the same `requirepass` and `masterauth`")
                .help_for_spec(format!("set one password for everyone, and no other: {SHARED_PASSWORD}")),
        );
    }
    let sent = link.client.password_hash(password.value?)?;
    let accepted = accepted_passwords(server, user.map_or(DEFAULT_USER, |user| user.value))?;
    // A password whose value is unknown might match, so each one must be known to differ.
    if !accepted.iter().all(|span| server.password_hash(*span).is_some_and(|hash| hash != sent)) {
        return None;
    }
    let directive = password_directive(link);
    // One setting holds the password for all of these servers. If another one accepts it, changing it only moves the fault.
    let help = match links.iter().find(|other| shares_password(link, other, sent)) {
        Some(Link { server: other, .. }) => {
            let setting = if server.set.declares_users() { "users and passwords" } else { "`requirepass`" };
            format!("give {server} the {setting} of {other}: {} has one `{directive}` for both", link.client)
        }
        None => format!("set `{directive}` to the password of {server}"),
    };
    Some(
        diagnostic(link, password.origin, "the passwords differ")
            .related(*accepted.first()?, "it expects this one")
            .help(help),
    )
}

/// Whether the client of `link` uses the same setting for `other`, where its password, with the hash `sent`, is accepted.
fn shares_password(link: &Link<'_>, other: &Link<'_>, sent: &String) -> bool {
    let origin = |link: &Link<'_>| Some(link.credentials()?.password?.origin);
    let is_accepted = || {
        let user = other.credentials()?.user.map_or(DEFAULT_USER, |user| user.value);
        Some(
            accepted_passwords(other.server, user)?
                .iter()
                .any(|span| other.server.password_hash(*span) == Some(sent)),
        )
    };
    std::ptr::eq(link.client.node, other.client.node)
        && origin(link) == origin(other)
        && is_accepted() == Some(true)
}

/// `cause` is what makes the server require a login.
fn missing_password(link: &Link<'_>, cause: Span) -> Diagnostic {
    let server = link.server;
    let directive = password_directive(link);
    let set = server.set;
    let is_default_off =
        set.declares_users() && default_user(set).is_some_and(|user| user.derived_from.is_some());
    let (cause, label) = if is_default_off {
        (cause, "with users declared, the default user is off")
    } else {
        (server.config.span(REQUIREPASS).unwrap_or(cause), "this requires a login")
    };
    let sentinels = &link.client.declaration().value;
    let spec_help = match link.kind {
        LinkKind::Voting { .. } | LinkKind::LikelyVoting => format!("give all sentinels of `{sentinels}` the same `requirepass`"),
        LinkKind::Monitoring(_) => format!(
            "add `auth = {{ user = \"sentinel\", password.env = \"SENTINEL_PASSWORD\" }}` to `[sentinels.{sentinels}]`: cachewright creates the user with the permissions it needs. Without `user`, give the default user's password"
        ),
        _ => "add `replication = { user = \"replica\", password.env = \"REPLICA_PASSWORD\" }`: cachewright creates the user with the permissions it needs".to_owned(),
    };
    diagnostic(link, link.span, &format!("it has no `{directive}`"))
        .related(cause, label)
        .help_for_files(format!("set `{directive}` to the password of {server}"))
        .help_for_spec(spec_help)
}

/// The directive or variable with the password that the client sends.
fn password_directive(link: &Link<'_>) -> String {
    let variable = link.client.runtime().and_then(|runtime| runtime.image.primary_password_variable);
    match (link.kind, variable) {
        (LinkKind::Voting { .. } | LinkKind::LikelyVoting, _) => "sentinel sentinel-pass".to_owned(),
        (LinkKind::Replication | LinkKind::Monitoring(_), Some(variable)) => variable.to_owned(),
        (LinkKind::Monitoring(monitor), None) => format!("sentinel auth-pass {}", monitor.master_name),
        _ => MASTERAUTH.to_owned(),
    }
}

/// The spans of a user's passwords. `None` if it needs none, or does not exist, which `peers-lack-permissions` reports.
fn accepted_passwords(server: LinkEnd<'_>, name: &str) -> Option<Vec<Span>> {
    let set = server.set;
    match set.user(name) {
        Some(user) if user.is_open() => None,
        Some(user) => Some(user.passwords.iter().map(|password| password.span).collect()),
        None if name == DEFAULT_USER => Some(vec![server.config.value_span(REQUIREPASS)?]),
        None => None,
    }
}

#[cfg(test)]
mod tests {
    use cachewright_diagnostic::Level;

    use crate::example::Example;
    use crate::testing::{diagnose, rule_names};

    const NONE: [&str; 0] = [];
    const LOCKED: [&str; 1] = ["peers-locked-out"];
    const USERS: &str = "users.app = { password = [{ env = \"P\" }], rules = \"~* +@read +role\" }\n";
    const REPLICATION: &str = "replication = { user = \"replica\", password = { env = \"R\" } }\n";

    /// The finding for servers without authentication.
    const OPEN: [&str; 1] = ["open-server"];

    /// A primary, and a replica at `address`. Both are on the private network, or both on loopback. `rest` continues
    /// the deployment's table.
    fn check_replicated(version: &str, address: &str, rest: &str) -> Vec<&'static str> {
        let first = if address.starts_with("10.") { "10.0.0.1" } else { "127.0.0.9" };
        rule_names(&format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"{first}\" }}\nb = {{ address = \"{address}\" }}\n\
             [redis.s]\nversion = \"{version}\"\ntopology = \"replicated\"\ninitial-primary = \"a\"\n\
             replicas = [\"b\"]\n{rest}"
        ))
    }

    /// A primary with two replicas and three sentinels. `sentinel_set` and `rest` are further lines for the tables of
    /// the sentinels and of the deployment. `table` continues the deployment's inline `sentinel` table.
    fn watched(sentinel_set: &str, rest: &str, table: &str) -> Vec<&'static str> {
        let mut found = rule_names(&format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"10.0.0.1\" }}\nb = {{ address = \"10.0.0.2\" }}\n\
             c = {{ address = \"10.0.0.3\" }}\n[sentinels.m]\nversion = \"7.2\"\nhosts = [\"a\", \"b\", \"c\"]\n{sentinel_set}\
             [redis.s]\nversion = \"7.2\"\ntopology = \"sentinel\"\ninitial-primary = \"a\"\nreplicas = [\"b\", \"c\"]\n\
             sentinel = {{ set = \"m\", quorum = 2{table} }}\n{rest}"
        ));
        found.retain(|name| !["open-sentinels", "forgeable-hello", "same-password"].contains(name));
        found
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
        assert_eq!(
            watched("", &users, explicit),
            ["peers-lack-permissions"],
            "it can log in, but lacks rights"
        );
        let password = "replication = { password = { env = \"R\" } }\n";
        assert_eq!(watched("", password, ""), LOCKED);
        assert_eq!(watched("auth = { password = { env = \"R\" } }\n", password, ""), NONE);
    }

    #[test]
    fn a_replica_must_not_send_a_password_that_its_primary_lacks() {
        assert_eq!(check_replicated("7.2", "127.0.0.2", "config.masterauth = { env = \"P\" }\n"), LOCKED);
    }

    #[test]
    fn sentinels_must_let_each_other_in() {
        let one_password = "nodes.a.config.requirepass = { env = \"S\" }\n";
        let set = format!("auth = {{ password = {{ env = \"R\" }} }}\n{one_password}");
        assert_eq!(watched(&set, "replication = { password = { env = \"R\" } }\n", ""), LOCKED);
    }

    #[test]
    fn sentinels_in_protected_mode_need_a_password() {
        let check = |set: &str| {
            let set = format!("auth = {{ password = {{ env = \"R\" }} }}\n{set}");
            watched(&set, "replication = { password = { env = \"R\" } }\n", "")
        };
        let protected = "config.protected-mode = true\n";
        assert_eq!(check(protected), LOCKED);
        assert_eq!(check(&format!("{protected}config.requirepass = {{ env = \"S\" }}\n")), NONE);
        assert_eq!(check("config.protected-mode = false\n"), NONE);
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
