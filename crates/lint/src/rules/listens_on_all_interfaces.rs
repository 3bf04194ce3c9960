//! Detects a `bind` with a wildcard address.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::{Model, Setting, SettingValue};
use cachewright_servers::names::BIND;
use cachewright_servers::value::Value;

use crate::rule;

rule!("listens-on-all-interfaces", group: Opinion, level: Warning, enabled: OptIn, needs: Settings & HostNetwork);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for deployment in model.servers() {
        let mut nodes = deployment.nodes.iter();
        let bind = nodes.find_map(|node| deployment.setting(node, BIND).filter(|bind| has_wildcard(bind)));
        let Some(span) = bind.and_then(|setting| setting.origin.span()) else { continue };
        let name = &deployment.name.value;
        let title = format!("`{name}` listens on all addresses of its hosts");
        diagnostics.push(
            Diagnostic::new(RULE, span, title)
                .help("remove `bind`: cachewright sets it to the host's address")
                .owned_by(name),
        );
    }
}

fn has_wildcard(bind: &Setting) -> bool {
    let SettingValue::Value(Value::Addresses(addresses)) = &bind.value else { return false };
    addresses.iter().any(|address| {
        // A leading `-` only makes an address optional.
        let address = address.strip_prefix(b"-").unwrap_or(address);
        matches!(address, b"*" | b"0.0.0.0" | b"::" | b"::*")
    })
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
