//! Detects a plain-text port that stays open next to the TLS port.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::Model;

use crate::rule;

rule!("plain-port-beside-tls", group: Opinion, level: Warning, enabled: OptIn, needs: Spec);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for deployment in model.servers() {
        let Some(port) = deployment.spec.tls.as_ref().and_then(|tls| tls.port) else { continue };
        if deployment.tls.is_none_or(|tls| !tls.has_plain_port) {
            continue;
        }
        let title = format!("`{}` has a plain-text port next to its TLS port", deployment.name.value);
        diagnostics.push(
            Diagnostic::new(RULE, port.span, title)
                .help("once all clients use TLS, remove `port` from the table: the only port then uses TLS")
                .owned_by(&deployment.name),
        );
    }
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn it_is_off_by_default() {
        let spec = &Example::failing(super::RULE).spec;
        assert_eq!(rule_names(&spec.replace("plain-port-beside-tls = \"warn\"", "")), [""; 0]);
    }
}
