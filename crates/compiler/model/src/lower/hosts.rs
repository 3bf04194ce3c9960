//! Resolves hosts and validates their addresses.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Spanned, builtin};

use crate::Host;
use crate::spec::{Platform, Spec};

/// The length limits of DNS names (RFC 1035).
const MAX_LABEL_BYTES: usize = 63;
const MAX_HOSTNAME_BYTES: usize = 253;

pub(super) const HOSTS_HELP: &str = "add `hosts = [\"10.0.1.11\"]`, with addresses or names from `[hosts]`. The nodes of one host \
    count up from `port`, unless you write `HOST:PORT`";

/// The hosts that have an address, sorted by name. Invalid addresses are reported.
pub(super) fn hosts(spec: &Spec, diagnostics: &mut Diagnostics) -> Vec<Host> {
    let mut hosts = Vec::new();
    for (name, host) in spec.hosts.iter() {
        let Some(address) = &host.address else { continue };
        diagnostics.extend(check_address(address));
        hosts.push(Host {
            name: name.clone(),
            address: address.clone(),
            spec: host.value.clone(),
            platform: Platform::default(),
        });
    }
    hosts
}

pub(super) fn check_address(address: &Spanned<String>) -> Option<Diagnostic> {
    let title = format!("`{}` is not an address", address.value.escape_debug());
    address_error(address).map(|help| Diagnostic::new(builtin::INVALID_FIELD, address.span, title).help(help))
}

/// Returns help if the address is neither an IP address nor a host name (RFC 1123, plus `_`, which resolvers accept).
fn address_error(address: &Spanned<String>) -> Option<&'static str> {
    let text = address.value.as_str();
    if text.parse::<std::net::IpAddr>().is_ok() {
        return None;
    }
    if let Some((host, port)) = text.rsplit_once(':')
        && !host.contains(':')
        && port.bytes().all(|b| b.is_ascii_digit())
    {
        return Some("write only the address; a deployment sets `port`, or lists this host as `NAME:PORT`");
    }
    if text.contains('[') {
        return Some(
            "write an IPv6 address without brackets; only a range of hosts can have a range of addresses",
        );
    }
    let labels: Vec<&str> = text.trim_suffix('.').split('.').collect();
    // No top-level domain is a number, so this is a mistyped IP address such as `10.0.1.256`.
    let numeric = labels.last().is_some_and(|last| last.bytes().all(|b| b.is_ascii_digit()));
    if text.len() <= MAX_HOSTNAME_BYTES && !numeric && labels.iter().all(|part| is_valid_label(part)) {
        return None;
    }
    Some("write an IP address such as 10.0.1.11, or a host name")
}

/// Whether `label` can be one of the dot-separated parts of a host name.
fn is_valid_label(label: &str) -> bool {
    (1..=MAX_LABEL_BYTES).contains(&label.len())
        && !label.starts_with('-')
        && !label.ends_with('-')
        && label.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'_')
}

#[cfg(test)]
mod tests {
    use cachewright_diagnostic::Span;

    use super::*;

    #[test]
    fn only_addresses_and_host_names_are_accepted() {
        let is_valid = |text: &str| address_error(&Spanned::new(text.to_owned(), Span::default())).is_none();
        for good in
            ["10.0.0.1", "::1", "fd00::11", "cache-a1.internal", "localhost", "a_b.c.", "1password.example"]
        {
            assert!(is_valid(good), "{good}");
        }
        for bad in ["10.0.0.6:6379", "10.0.0.999", "1.2.3", "a b", "-a", "a..b", "http://a", "a/b", "x:1"] {
            assert!(!is_valid(bad), "{bad}");
        }
    }
}
