//! Detects sentinels that have a password of their servers, and that other hosts can control without a login.

use cachewright_diagnostic::{Diagnostic, Fact, Owner, Span};
use cachewright_model::access::{
    Authentication, Reachability, authentication, default_user, node_reachability, powers,
    requires_client_certificate,
};
use cachewright_model::links::{LinkKind, Route};
use cachewright_model::{Fleet, Node, ServerSet};
use cachewright_servers::names::AUTH_PASS;

use crate::access::{GIVES_PASSWORDS_AWAY, has_invalid_users};
use crate::{Context, checks, rule};

rule!("open-sentinels", group: Security, level: Warning, enabled: ByDefault, needs: Settings & Users | Links);
checks!(Fleet(check));

fn check(cx: &Context<'_>) {
    if !cx.fleet.knowledge.known.has(Fact::Settings) {
        return cx.report_all(check_running(cx));
    }
    for set in cx.fleet.sentinel_sets() {
        let Some(password) = password_of_servers(cx.fleet, set) else { continue };
        if open_sentinels(cx.fleet, set).next().is_some() {
            let found = diagnostic(cx, set, set.name.span)
                .related(password, "they have this password of their servers");
            cx.report(found.owned_by(Owner::Sentinels(set.name.as_str())));
        }
    }
}

/// A running sentinel does not show its password, but it has one if its servers require a login.
fn check_running(cx: &Context<'_>) -> Option<Diagnostic> {
    let link =
        cx.fleet.links_where(|kind| matches!(kind, LinkKind::Monitoring(_))).into_iter().find(|link| {
            let [client, server] = [link.client, link.server];
            link.credentials().is_none()
                && link.route > Route::MayBeLoopback
                && is_open(client.set, client.node)
                && matches!(authentication(server.set, server.node), Authentication::Required(_))
        })?;
    Some(diagnostic(cx, link.client.set, link.client.declaration().span))
}

fn diagnostic(cx: &Context<'_>, set: &ServerSet, span: Span) -> Diagnostic {
    cx.finding(span,
        format!("anyone who can reach {set} can make them give away their servers' passwords"),
    )
    .help_for_spec(
        "give their clients a password, and then add `config.requirepass.env = \"…\"` to the sentinels",
    )
    .help_for_files("give their clients a password, and then set `requirepass` on all sentinels. A `user default` line overrides that, so also replace its `nopass`")
    .note(GIVES_PASSWORDS_AWAY)
}

/// Where a set gets a password for one of the servers that it monitors.
pub(super) fn password_of_servers(fleet: &Fleet<'_>, set: &ServerSet) -> Option<Span> {
    let mut monitors = fleet.monitored_by(set);
    let own = monitors.find_map(|(.., monitor)| monitor.settings.get(AUTH_PASS)?.origin.span());
    own.or(set.auth.as_ref().map(|auth| auth.password.span))
}

/// The sentinels of a set that are known to let other hosts control them without a login.
pub(super) fn open_sentinels<'m>(fleet: &Fleet<'m>, set: &'m ServerSet) -> impl Iterator<Item = &'m Node> {
    set.nodes.iter().filter(move |node| {
        is_open(set, node)
            && node_reachability(fleet.host(node.host), &node.config) > Some(Reachability::Host)
    })
}

fn is_open(set: &ServerSet, node: &Node) -> bool {
    let is_limited = default_user(set).is_some_and(|user| powers(user.permissions(), true).is_empty());
    !has_invalid_users(set)
        && authentication(set, node) == Authentication::NotRequired
        && !requires_client_certificate(node)
        && !is_limited
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn it_is_silent_on_one_host_and_with_client_certificates() {
        let spec = &Example::failing(super::RULE).spec;
        assert_eq!(rule_names(&spec.replace("10.0.", "127.0.")), [""; 0]);
        let tls =
            "[sentinels.main]\ntls.cert-file = \"/c\"\ntls.key-file = \"/k\"\ntls.ca-cert-file = \"/a\"\n";
        for (keys, is_open) in [("", false), ("tls.auth-clients = \"no\"\n", true)] {
            let found = rule_names(&spec.replace("[sentinels.main]\n", &format!("{tls}{keys}")));
            assert_eq!(found.contains(&"open-sentinels"), is_open, "{found:?}");
        }
        let observer = "[sentinels.main]\nobserver = { user = \"drift\", password = { env = \"O\" } }\n";
        assert_eq!(rule_names(&spec.replace("[sentinels.main]\n", observer)), ["open-sentinels"]);
    }
}
