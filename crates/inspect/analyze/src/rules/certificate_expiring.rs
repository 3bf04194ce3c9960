//! Detects a TLS certificate that has expired or expires soon, with the same threshold as `drift`.

use cachewright_diagnostic::Diagnostic;
use cachewright_live::Error;
use cachewright_live::advice::renewal_advice;
use cachewright_servers::names::TLS_CERT_FILE;
use time::Date;

use super::rule;
use crate::MeasuredNode;

rule!("certificate-expiring", group: Health, level: Warning, category: "security");

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    if let Some(Error::CertificateExpired(date)) = node.error() {
        return Some(expired(node, *date));
    }
    let certificate = node.last_reading.state.certificate()?;
    let until = certificate.valid_until()?;
    // With `--insecure`, we can connect although the certificate has expired.
    if until < node.now {
        return Some(expired(node, until.date()));
    }
    if !certificate.is_overdue(node.now) {
        let issuer = certificate.overdue_issuer()?;
        let title = format!(
            "the authority `{}` of this server's TLS certificate is valid until {}: after that, clients cannot connect",
            issuer.subject,
            issuer.valid_until.date()
        );
        let help = "replace the authority: see `cachewright explain tls#change-the-authority`";
        return Some(node.diagnostic_at_setting(RULE, TLS_CERT_FILE, title).help(help));
    }
    let title = format!(
        "this server's TLS certificate is valid until {}: after that, clients cannot connect",
        until.date()
    );
    Some(finding(node, title))
}

fn expired(node: &MeasuredNode<'_>, date: Date) -> Diagnostic {
    finding(node, format!("this server's TLS certificate expired on {date}, so clients cannot connect"))
}

fn finding(node: &MeasuredNode<'_>, title: String) -> Diagnostic {
    node.diagnostic_at_setting(RULE, TLS_CERT_FILE, title).help(renewal_advice(&node.connection))
}
