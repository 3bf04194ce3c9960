//! Detects a plain-text port that stays open next to the TLS port.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span};
use cachewright_model::{EffectiveConfig, Model, ReadConfig};
use cachewright_servers::names::{PORT, TLS_PORT};

use crate::nodes::{describe_nodes, group_by_span};
use crate::rule;

rule!("plaintext-port", group: Opinion, level: Warning, enabled: OptIn, needs: Settings & SelfManaged);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for deployment in model.servers() {
        for (span, nodes) in group_by_span(deployment, violation_span) {
            let title = format!("{} has a plain-text port next to its TLS port", describe_nodes(&nodes));
            diagnostics.push(
                Diagnostic::new(RULE, span, title)
                    .help_for_spec(
                        "once all clients use TLS, remove `port` from the table: the only port then uses TLS",
                    )
                    .help_for_files("once all clients use TLS, set `port` to 0")
                    .owned_by(&deployment.name),
            );
        }
    }
}

/// The span of `tls-port`, if the plain-text port is open too.
fn violation_span(server: &EffectiveConfig<'_>) -> Option<Span> {
    let has_both_ports =
        [TLS_PORT, PORT].iter().all(|name| server.number(name).is_some_and(|port| port != 0));
    if has_both_ports { server.span(TLS_PORT) } else { None }
}
