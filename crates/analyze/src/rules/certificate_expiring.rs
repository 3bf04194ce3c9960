//! Detects a TLS certificate that expires soon, with the same threshold as `drift`.

use cachewright_diagnostic::Diagnostic;
use cachewright_live::{EXPIRY_WARNING_DAYS, valid_until};
use cachewright_servers::names::TLS_CERT_FILE;

use super::rule;
use crate::MeasuredNode;

rule!("certificate-expiring", group: Health, level: Warning, category: "security");

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let until = valid_until(&node.last_reading.state.certificate()?.der)?;
    ((until - node.now).whole_days() < EXPIRY_WARNING_DAYS).then(|| {
        let title =
            format!("its certificate is valid until {}: after that, clients cannot connect", until.date());
        node.diagnostic_at_setting(RULE, TLS_CERT_FILE, title).help("renew it, and make the server reload it")
    })
}
