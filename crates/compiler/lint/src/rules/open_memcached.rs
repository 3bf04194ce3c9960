//! Detects a memcached that anyone on its network can use without authentication.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span};
use cachewright_model::access::Reachability;
use cachewright_model::{Model, Origin};
use cachewright_servers::names::LISTEN;

use crate::memcached::MemcachedServer;
use crate::rule;

rule!("open-memcached", group: Opinion, level: Warning, enabled: OptIn, needs: Settings, tag: Review);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    let mut reported: Vec<Span> = Vec::new();
    for server in MemcachedServer::all(model).filter(|server| server.requires_authentication() == Some(false))
    {
        let name = &server.deployment.name;
        // Other rules report servers that are open to more than one network.
        let is_on_one_network =
            server.reachability(model) == Some(Reachability::Network) && !server.listens_on_all_interfaces();
        if !is_on_one_network || reported.contains(&name.span) {
            continue;
        }
        reported.push(name.span);
        let listen = server.option(LISTEN).map(|option| option.origin);
        let address = listen.and_then(Origin::span).unwrap_or(server.node.span);
        diagnostics.push(
            Diagnostic::new(
                RULE,
                name.span,
                format!("anyone on the network of `{}` can use it without a login", name.value),
            )
            .related(address, format!("`{}` listens on this address", server.node.id))
            .help("set `auth-file`, or `enable-ssl` with `ssl_verify_mode = 2`")
            .owned_by(name),
        );
    }
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn reported_once_per_deployment_and_never_on_loopback() {
        let check = |address: &str| {
            rule_names(&format!(
                "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"{address}\" }}\n[memcached.m]\n\
                 version = \"1.6\"\nhosts = [\"a\", \"a\"]\nlints.open-memcached = \"warn\"\n"
            ))
        };
        assert_eq!(check("10.0.0.1"), ["open-memcached"]);
        assert_eq!(check("127.0.0.1"), [""; 0]);
    }

    #[test]
    fn client_certificates_do_not_protect_notls_listeners() {
        let check = |listen: &str| {
            let config = format!(
                "listen = \"10.0.1.11,{listen}\"\nenable-ssl = true\nssl_verify_mode = 2\n\
                 ssl_chain_cert = \"/c\"\nssl_key = \"/k\""
            );
            let spec =
                Example::passing(super::RULE).spec.replace("auth-file = \"/etc/memcached.auth\"", &config);
            rule_names(&spec.replace("hosts = [\"cache-a\"]", "hosts = [\"cache-a\"]\nbuild.tls = true"))
        };
        assert_eq!(check("notls:127.0.0.1:11212"), [""; 0]);
        assert_eq!(check("notls:10.0.1.11:11212"), ["open-memcached"]);
    }
}
