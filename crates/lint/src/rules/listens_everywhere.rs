//! Detects a `bind` with a wildcard address.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::{Model, Setting, SettingValue};
use cachewright_servers::names::BIND;
use cachewright_servers::value::Value;

use crate::rule;

rule!("listens-everywhere", group: Opinion, level: Warning, enabled: OptIn, needs: Settings & HostNetwork);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for deployment in model.servers() {
        let has_wildcard = |setting: &&Setting| match &setting.value {
            SettingValue::Value(Value::Addresses(addresses)) => addresses.iter().any(|address| {
                let address = address.strip_prefix(b"-").unwrap_or(address);
                [&b"*"[..], b"0.0.0.0", b"::", b"::*"].contains(&address)
            }),
            _ => false,
        };
        let mut nodes = deployment.nodes.iter();
        let bind = nodes.find_map(|node| deployment.setting(node, BIND).filter(has_wildcard));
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

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn it_is_off_by_default() {
        let enabled = &Example::failing(super::RULE).spec;
        assert_eq!(rule_names(&enabled.replace("listens-everywhere = \"warn\"", "")), [""; 0]);
        assert_eq!(rule_names(&enabled.replace("\"*\"", "\"10.0.1.11 -::1\"")), [""; 0]);
    }
}
