//! Detects deployments that use TLS for clients, but plain text for replication or the cluster bus.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::peers::{Link, LinkKind, Network};
use cachewright_model::{Deployment, Model};

use crate::access::{Reachability, address_reachability};
use crate::rule;

rule!("plain-links", group: Security, level: Warning, enabled: ByDefault, checks: [check_links => Links, check_deployments => Hosts]);

fn check_links(model: &Model, diagnostics: &mut Diagnostics) {
    diagnostics.extend(model.peers.links().filter_map(|link| check_link(&link)));
}

fn check_deployments(model: &Model, diagnostics: &mut Diagnostics) {
    for deployment in model.servers() {
        diagnostics.append(check_deployment(model, deployment));
    }
}

fn check_link(link: &Link<'_>) -> Option<Diagnostic> {
    let server = link.server.config();
    let tls_port = server.number("tls-port").filter(|port| *port != 0)?;
    let is_plain = server.number("port")? == i128::from(link.address.as_ref()?.port)
        && link.client.config().bool_equals("tls-replication", false);
    // The private network of a Compose project does not leave its machine.
    let leaves_machine = link.is_remote() && !matches!(link.client.network(), Network::Container(_));
    (matches!(link.kind, LinkKind::Replication) && is_plain && leaves_machine).then(|| {
        let title = format!(
            "`{}` has TLS, but `{}` replicates from it in plain text",
            link.server.name.value, link.client.name.value
        );
        Diagnostic::new(RULE, link.span, title)
            .related(server.setting_or_node_span("tls-port"), "the TLS port")
            .help(format!(
                "give the replica a certificate, turn on `tls-replication`, and use port {tls_port}"
            ))
    })
}

fn check_deployment(model: &Model, deployment: &Deployment) -> Diagnostics {
    let mut diagnostics = Diagnostics::default();
    let (Some(tls), Some(spec)) = (deployment.tls, &deployment.spec.tls) else { return diagnostics };
    let mut machines = deployment.nodes.iter().map(|node| model.machine_address(node.host));
    let first = machines.next();
    let spans_machines =
        machines.any(|machine| Some(machine) != first && address_reachability(machine) > Reachability::Host);
    // Without a plain-text port the servers could not connect to each other at all, which `incomplete-tls` reports.
    if !tls.has_plain_port || !spans_machines {
        return diagnostics;
    }
    let in_cluster = deployment.in_cluster();
    let replicates = !deployment.is_standalone();
    let flags = [
        (
            spec.replication.filter(|flag| !flag.value && replicates),
            "replication",
            "replicas send their password and receive all data in plain text",
        ),
        (
            spec.cluster_bus.filter(|flag| !flag.value && in_cluster),
            "cluster-bus",
            "nodes trust anyone on their bus: only TLS authenticates the other side",
        ),
    ];
    for (flag, key, note) in flags {
        let Some(flag) = flag else { continue };
        let title =
            format!("`{}` uses TLS for clients, but plain text between its servers", deployment.name.value);
        diagnostics.push(
            Diagnostic::new(RULE, flag.span, title)
                .help(format!("remove `{key} = false`: the default is `true`"))
                .note(note)
                .unsafe_fix(flag.span, "true")
                .owned_by(&deployment.name),
        );
    }
    diagnostics
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    #[test]
    fn only_links_between_machines_are_reported() {
        let check = |other: &str, flag: &str| {
            rule_names(&format!(
                "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"10.0.0.1\" }}\nb = {{ address = \"{other}\" }}\n\
                 [redis.s]\nversion = \"7.2\"\ntopology = \"replicated\"\ninitial-primary = \"a\"\nreplicas = [\"b\"]\n\
                 replication = {{ password = {{ env = \"P\" }} }}\n\
                 tls = {{ cert-file = \"/c\", key-file = \"/k\", ca-cert-file = \"/ca\", port = 6380, replication = {flag} }}\n"
            ))
        };
        assert_eq!(check("10.0.0.2", "false"), ["plain-links"]);
        assert_eq!(check("10.0.0.2", "true"), [""; 0]);
        assert!(!check("10.0.0.1", "false").contains(&"plain-links"));
    }
}
