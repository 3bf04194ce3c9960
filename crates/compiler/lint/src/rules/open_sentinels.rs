//! Detects sentinels that have a password of their servers, and that other hosts can control without a login.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Fact, Owner, Span};
use cachewright_model::access::{
    Authentication, Reachability, authentication, default_user, node_reachability, powers,
    requires_client_certificate,
};
use cachewright_model::peers::{LinkKind, Route};
use cachewright_model::{Deployment, Model, Node};
use cachewright_servers::names::AUTH_PASS;

use crate::access::{GIVES_PASSWORDS_AWAY, has_invalid_users};
use crate::rule;

rule!("open-sentinels", group: Security, level: Warning, enabled: ByDefault, needs: Settings & Users | Links);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    if !model.knowledge.known.has(Fact::Settings) {
        return diagnostics.extend(check_running(model));
    }
    for set in model.sentinel_sets() {
        let Some(password) = password_of_servers(model, set) else { continue };
        if open_sentinels(model, set).next().is_some() {
            let found =
                diagnostic(set, set.name.span).related(password, "they have this password of their servers");
            diagnostics.push(found.owned_by(Owner::Sentinels(set.name.as_str())));
        }
    }
}

/// A running sentinel does not show its password, but it has one if its servers require a login.
fn check_running(model: &Model) -> Option<Diagnostic> {
    let link =
        model.links_where(|kind| matches!(kind, LinkKind::Monitoring(_))).into_iter().find(|link| {
            let [client, server] = [link.client.config, link.server.config];
            link.credentials().is_none()
                && link.route > Route::MayBeLoopback
                && is_open(client.deployment, client.node)
                && matches!(authentication(server.deployment, server.node), Authentication::Required(_))
        })?;
    Some(diagnostic(link.client.config.deployment, link.client.declaration().span))
}

fn diagnostic(set: &Deployment, span: Span) -> Diagnostic {
    Diagnostic::new(
        RULE,
        span,
        format!("anyone who can reach {set} can make them give away their servers' passwords"),
    )
    .help_for_spec(
        "give their clients a password, and then add `config.requirepass.env = \"…\"` to the sentinels",
    )
    .help_for_files("give their clients a password, and then set `requirepass` on all sentinels. A `user default` line overrides that, so also replace its `nopass`")
    .note(GIVES_PASSWORDS_AWAY)
}

/// Where a set gets a password for one of the servers that it monitors.
pub(super) fn password_of_servers(model: &Model, set: &Deployment) -> Option<Span> {
    let mut monitors = model.monitored_deployments(set);
    let own = monitors.find_map(|(.., monitor)| monitor.settings.get(AUTH_PASS)?.origin.span());
    own.or(set.auth.as_ref().map(|auth| auth.password.span))
}

/// The sentinels of a set that are known to let other hosts control them without a login.
pub(super) fn open_sentinels<'m>(model: &'m Model, set: &'m Deployment) -> impl Iterator<Item = &'m Node> {
    set.nodes.iter().filter(move |node| {
        is_open(set, node) && node_reachability(model, &set.shared_settings, node) > Some(Reachability::Host)
    })
}

fn is_open(set: &Deployment, node: &Node) -> bool {
    let is_limited = default_user(set).is_some_and(|user| powers(set.permissions(user), true).is_empty());
    !has_invalid_users(set)
        && authentication(set, node) == Authentication::NotRequired
        && !requires_client_certificate(set, node)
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
