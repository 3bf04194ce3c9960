//! Detects servers with neither TCP keepalive nor an idle timeout, which keep dead connections forever.

use cachewright_model::access::{Reachability, node_reachability};
use cachewright_servers::names::{BIND, TCP_KEEPALIVE, TIMEOUT};

use crate::threshold::{Condition, Threshold};
use crate::{Context, checks, rule};

rule!("no-keepalive", group: Operations, level: Warning, enabled: ByDefault, needs: Settings);
checks!(Fleet(check));

fn check(cx: &Context<'_>) {
    Threshold {
        setting: TCP_KEEPALIVE,
        fails_if: Condition::Equals(0),
        title: |servers, _| format!("{servers} never closes the connections of clients that are gone"),
        help: "use the default",
        suggested_value: 300.into(),
        note: Some("they stay open until the server restarts, and count towards `maxclients`"),
    }
    .check_where(cx, |server| {
        // The kernel closes the connections of local clients.
        let local_only = node_reachability(cx.fleet.host(server.node.host), &server.node.config)
            == Some(Reachability::Host);
        server.config.number(TIMEOUT) == Some(0) && !local_only && !server.set.is_unknown(&[BIND])
    });
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn an_idle_timeout_is_enough() {
        let check_with = |config: &str| {
            rule_names(&Example::failing(super::RULE).spec.replace("tcp-keepalive = 0", config))
        };
        assert_eq!(check_with("tcp-keepalive = 0\ntimeout = 600"), [""; 0]);
        assert_eq!(check_with("tcp-keepalive = 0\ntimeout = 0"), ["no-keepalive"]);
    }

    #[test]
    fn clients_on_the_same_host_do_not_matter() {
        let local =
            |address: &str| rule_names(&Example::failing(super::RULE).spec.replace("10.0.1.11", address));
        assert_eq!(local("127.0.0.1"), [""; 0]);
        assert_eq!(local("10.0.2.11"), ["no-keepalive"]);
    }
}
