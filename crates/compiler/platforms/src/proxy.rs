//! Reports what keeps the checks of a proxy from finding the primary.

use cachewright_diagnostic::{Diagnostic, builtin};
use cachewright_model::peers::Address;
use cachewright_model::{AnyNode, Deployment, Model, Node, PROXY_USER};
use cachewright_render::proxy::ProxyInputs;
use cachewright_render::replica_address;
use cachewright_servers::names::{ACLFILE, REQUIREPASS, TLS_CLIENT_KEY_FILE_PASS, TLS_KEY_FILE_PASS, USER};

use crate::check::renamed_command;

pub(crate) fn check(model: &Model, deployment: &Deployment) -> Vec<Diagnostic> {
    let Some(inputs) = ProxyInputs::new(model, deployment) else { return Vec::new() };
    let mut found = Vec::new();
    let mut refuse = |rule, reason: String, help: &str| {
        let title = format!("the proxy of {deployment} cannot work: {reason}");
        found.push(Diagnostic::new(rule, inputs.proxy.span, title).help(help.to_owned()));
    };

    let listen = Address::new(&inputs.proxy.listen.ip().to_string(), inputs.proxy.listen.port());
    let is_at_listen_address = |node: &AnyNode<'_>| {
        let host = &model.host(node.host()).address;
        node.ports().iter().any(|port| Address::new(host, *port).canonical() == listen)
    };
    if let Some(node) = AnyNode::all(model).find(is_at_listen_address) {
        let reason = format!("{} already listens on {}", node.name(), inputs.proxy.listen);
        refuse(builtin::PORT_CLASH, reason, "set `sentinel.proxy.port` to another port");
    }

    let rule = builtin::CONTRADICTORY_SETTINGS;
    let announces_other_address = |node: &&Node| {
        let own = Address::new(&model.host(node.host).address, deployment.replication_port(node));
        replica_address(model, deployment, node) != own
    };
    if let Some(node) = deployment.nodes.iter().find(announces_other_address) {
        let reason = format!("the sentinels would know `{}` by another address than the proxy does", node.id);
        refuse(
            rule,
            reason,
            "remove `replica-announce-ip` and `replica-announce-port`, and make that address the host's",
        );
    }

    if let Some(sentinels) = model.sentinels_of(deployment)
        && sentinels.user(PROXY_USER).is_none()
        && sentinels.nodes.iter().any(|node| {
            node.config.has_own(REQUIREPASS)
                || [USER, ACLFILE].iter().any(|name| node.config.setting(name).is_some())
        })
    {
        let reason = format!("it has no login on {sentinels}, whose logins are written by hand");
        refuse(rule, reason, "give them one `requirepass`, and remove their `user` lines and `aclfile`");
    }

    if inputs.lacks_authority() {
        let reason = "it has no certificate authority to verify with".to_owned();
        refuse(rule, reason, "set `tls.ca-cert-file` in this deployment");
    }
    let first = AnyNode::new(deployment, &deployment.nodes[0]);
    if inputs.identity.is_some()
        && [TLS_KEY_FILE_PASS, TLS_CLIENT_KEY_FILE_PASS].iter().any(|name| first.setting(name).is_some())
        && deployment.platform.has_containers()
    {
        let reason = "HAProxy cannot read a key that has a password".to_owned();
        refuse(
            rule,
            reason,
            "use a key without a password, or set `tls.auth-clients = \"optional\"` for servers and sentinels",
        );
    }
    found.extend(renamed_command(&first, &["auth", "info"], "the checks of the proxy"));
    found
}
