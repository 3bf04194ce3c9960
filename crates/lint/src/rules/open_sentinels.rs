//! Detects sentinels that other hosts can reach and control without authentication.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Owner};
use cachewright_model::access::{Reachability, node_reachability, requires_client_certificate};
use cachewright_model::{Deployment, Model, Node, Origin};
use cachewright_servers::names::{ACLFILE, REQUIREPASS, USER};

use crate::rule;

rule!("open-sentinels", group: Opinion, level: Warning, enabled: OptIn, needs: Settings & Users);

const AUTH_DIRECTIVES: [&str; 3] = [REQUIREPASS, USER, ACLFILE];

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for sentinel_set in model.sentinel_sets() {
        let Some(node) = open_sentinels(model, sentinel_set).next() else { continue };
        let name = &sentinel_set.name.value;
        let title = format!("anyone who can reach the sentinels `{name}` can control them");
        diagnostics.push(
            Diagnostic::new(RULE, sentinel_set.name.span, title)
                .related(node.span, format!("other hosts can reach `{}`", node.id))
                .help("set `requirepass` and `sentinel-pass` to the same secret under its `config`")
                .note("sentinels have no protected mode")
                .owned_by(Owner::Sentinels(name.as_str())),
        );
    }
}

/// The sentinels of a set that are known to let other hosts in without a login.
pub(super) fn open_sentinels<'m>(model: &'m Model, set: &'m Deployment) -> impl Iterator<Item = &'m Node> {
    let may_be_closed = set.has_invalid(&AUTH_DIRECTIVES);
    set.nodes.iter().filter(move |node| {
        let reach = node_reachability(model, &set.shared_settings, node);
        let is_closed = requires_auth(set, node) || requires_client_certificate(set, node);
        !may_be_closed && !is_closed && reach > Some(Reachability::Host)
    })
}

fn requires_auth(sentinel_set: &Deployment, node: &Node) -> bool {
    // The `aclfile` generated for the spec's `observer` user does not count: the default user in it needs no password.
    sentinel_set
        .settings(node)
        .filter(|setting| !matches!(setting.origin, Origin::Derived(..)))
        .any(|setting| AUTH_DIRECTIVES.contains(&setting.name.as_str()))
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn it_is_off_by_default_and_silent_on_one_host() {
        let spec = &Example::failing(super::RULE).spec;
        assert_eq!(rule_names(&spec.replace("open-sentinels = \"warn\"", "")), [""; 0]);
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
