//! Detects a `bind` with a wildcard address.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::{AnyNode, ListenAddress, Model};

use crate::rule;

rule!("listens-on-all-interfaces", group: Opinion, level: Warning, enabled: OptIn, needs: Settings & HostNetwork);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for deployment in model.servers() {
        let mut nodes = deployment.nodes.iter().map(|node| AnyNode::new(deployment, node));
        let node = nodes.find(|node| node.listen_addresses().iter().any(ListenAddress::is_wildcard));
        let Some(span) = node.and_then(|node| node.listen_setting()?.origin.span()) else { continue };
        let name = &deployment.name.value;
        let title = format!("`{name}` listens on all addresses of its hosts");
        diagnostics.push(
            Diagnostic::new(RULE, span, title)
                .help("set `bind` to the IP addresses that clients connect to")
                .owned_by(name),
        );
    }
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn it_is_off_by_default() {
        let enabled = &Example::failing(super::RULE).spec;
        assert_eq!(rule_names(&enabled.replace("listens-on-all-interfaces = \"warn\"", "")), [""; 0]);
        assert_eq!(rule_names(&enabled.replace("\"*\"", "\"10.0.1.11 -::1\"")), [""; 0]);
    }
}
