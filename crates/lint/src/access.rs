//! Helpers for rules: who can reach a server, and who can log in there.

use std::net::IpAddr;

use cachewright_diagnostic::Span;
use cachewright_model::users::{AclSelector, DEFAULT_USER, Permissions};
use cachewright_model::{Deployment, Model, Node, Origin, ReadConfig, Setting, SettingValue, Settings, User};
use cachewright_servers::catalog::Version;
use cachewright_servers::names::{
    ACLFILE, BIND, PORT, PROTECTED_MODE, REQUIREPASS, TLS_AUTH_CLIENTS, TLS_PORT, USER,
};
use cachewright_servers::text::acl::{AclRule, write_rule};
use cachewright_servers::value::Value;

/// The first version where `bind` does not turn off protected mode (networking.c of 6.2.14 and 7.0.15).
const PROTECTED_MODE_IGNORES_BIND: Version = Version::new(7, 0, 0);

/// Whether clients must log in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Authentication {
    /// No password is needed, but protected mode may refuse the client.
    NotRequired,
    /// Credentials are needed, because of the setting at this span.
    Required(Span),
    /// Users come from `user` lines or from an ACL file that cachewright does not render.
    Unknown,
}

/// Whether a setting that the users or their passwords come from could not be read.
pub(super) fn has_invalid_users(deployment: &Deployment) -> bool {
    deployment.has_invalid(&[
        "replication",
        "observer",
        "users",
        "config",
        "profiles",
        REQUIREPASS,
        ACLFILE,
        USER,
    ])
}

/// Whether a setting that affects who gets in could not be read.
pub(super) fn has_invalid_auth_settings(deployment: &Deployment) -> bool {
    has_invalid_users(deployment) || deployment.has_invalid(&[BIND, PROTECTED_MODE])
}

/// The default user, if users are declared or derived.
pub(super) fn default_user(deployment: &Deployment) -> Option<&User> {
    deployment.users.iter().find(|user| user.name.value == DEFAULT_USER)
}

/// How to make clients log in to a server with its own files. `requirepass` does nothing if the default user has rules, or
/// with an ACL file.
pub(super) fn password_step(deployment: &Deployment) -> &'static str {
    if has_written_nopass(deployment) {
        "replace `nopass` in the rules of `default` with `>PASSWORD`"
    } else if deployment
        .nodes
        .iter()
        .any(|node| deployment.config_for(node).text(ACLFILE).is_some_and(|path| !path.is_empty()))
    {
        "add `user default on >PASSWORD ~* &* +@all` to its ACL file, which overrides `requirepass`"
    } else {
        "set `requirepass`"
    }
}

/// Whether the rules of the default user spell out `nopass`.
pub(super) fn has_written_nopass(deployment: &Deployment) -> bool {
    let nopass = default_user(deployment)
        .and_then(|user| user.rules.iter().rfind(|rule| rule.value == AclRule::NoPass));
    // A rule that is implied, and not written, has an empty span.
    nopass.is_some_and(|rule| rule.span.start < rule.span.end)
}

pub(super) fn authentication(deployment: &Deployment, node: &Node) -> Authentication {
    if let Some(user) = default_user(deployment) {
        if is_passwordless(deployment, user) {
            return Authentication::NotRequired;
        }
        // Without `users` in the spec, the default user is derived, and its password is what the spec sets.
        let span = match user.passwords.first() {
            Some(password) if !deployment.declares_users() => password.span,
            _ => user.name.span,
        };
        return Authentication::Required(span);
    }
    if has_unmanaged_users(deployment, node) {
        return Authentication::Unknown;
    }
    match deployment.setting(node, REQUIREPASS).filter(|setting| is_non_empty(setting)) {
        Some(setting) => Authentication::Required(setting.origin.span().unwrap_or(node.span)),
        None => Authentication::NotRequired,
    }
}

/// Whether users are set in `user` lines or an ACL file that is neither rendered nor read.
pub(super) fn has_unmanaged_users(deployment: &Deployment, node: &Node) -> bool {
    let is_explicit = |name| {
        deployment
            .setting(node, name)
            .is_some_and(|setting| is_non_empty(setting) && !matches!(setting.origin, Origin::Derived(..)))
    };
    is_explicit(ACLFILE) && !deployment.declares_users() || is_explicit(USER)
}

/// Whether the user needs no password. Passwords are written after `nopass`, and cancel it.
pub(super) fn is_passwordless(deployment: &Deployment, user: &User) -> bool {
    let permissions = || deployment.permissions(user);
    user.passwords.is_empty() && permissions().enabled && permissions().nopass
}

/// Whether protected mode refuses other hosts if no password is needed.
pub(super) fn protected_mode_applies(deployment: &Deployment, node: &Node) -> bool {
    let value = |name| deployment.setting(node, name).map(|setting| &setting.value);
    let off = value(PROTECTED_MODE) == Some(&SettingValue::Value(Value::Bool(false)));
    let bound = !matches!(value(BIND), None | Some(SettingValue::Value(Value::Addresses(_))))
        || matches!(value(BIND), Some(SettingValue::Value(Value::Addresses(list))) if !list.is_empty());
    !off && (deployment.target.versions.first >= PROTECTED_MODE_IGNORES_BIND || !bound)
}

/// Whether a node only accepts clients on its own host.
pub(super) fn refuses_other_hosts(deployment: &Deployment, node: &Node) -> bool {
    protected_mode_applies(deployment, node)
        && authentication(deployment, node) == Authentication::NotRequired
}

/// Whether a password is set. An empty one does not count.
pub(super) fn is_non_empty(setting: &Setting) -> bool {
    !matches!(&setting.value, SettingValue::Value(Value::Text(text)) if text.is_empty())
}

/// Whether a user can only use harmless commands, such as `+ping` or `+client|setname`.
pub fn is_harmless(permissions: &Permissions) -> bool {
    const SENSITIVE_CATEGORIES: [&str; 6] = ["read", "write", "admin", "dangerous", "pubsub", "scripting"];
    // Monitoring uses these without a login. They change nothing and show no data.
    const MONITORING_COMMANDS: [&str; 4] = ["info", "role", "cluster|info", "lastsave"];
    permissions.all_selectors().flat_map(AclSelector::commands).all(|command| {
        let newest = command.revisions.last();
        let is_sensitive = newest.is_some_and(|facts| {
            facts.categories.iter().any(|category| SENSITIVE_CATEGORIES.contains(category))
        });
        !is_sensitive || MONITORING_COMMANDS.contains(&command.name)
    })
}

/// How widely a server is reachable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reachability {
    /// From its own host.
    Host,
    /// From other hosts.
    Network,
    /// From the internet: one of its addresses is public.
    Internet,
}

/// How widely a node is reachable, based on its ports and `bind` addresses; `None` if they are unknown.
pub(super) fn node_reachability(model: &Model, shared: &Settings, node: &Node) -> Option<Reachability> {
    let setting = |name| node.overrides.get(name).or_else(|| shared.get(name));
    // Without any TCP port, only its Unix socket is left.
    let has_no_port = setting(PORT).is_some_and(|port| port.value == SettingValue::Value(Value::Integer(0)));
    if has_no_port && setting(TLS_PORT).and_then(Setting::port).is_none() {
        return Some(Reachability::Host);
    }
    let host = model.host(node.host).address.value.as_str();
    // A server without `bind` listens on all addresses.
    let Some(bind) = setting(BIND) else {
        return Some(address_reachability(host).max(Reachability::Network));
    };
    let SettingValue::Value(Value::Addresses(addresses)) = &bind.value else { return None };
    let reach_of_address = |address: &Vec<u8>| {
        let text = String::from_utf8_lossy(address);
        let text = text.strip_prefix('-').unwrap_or(&text);
        // Listening on all addresses includes the declared one, and possibly others.
        let is_wildcard = matches!(text, "*" | "0.0.0.0" | "::" | "::*");
        if is_wildcard {
            address_reachability(host).max(Reachability::Network)
        } else {
            address_reachability(text)
        }
    };
    addresses.iter().map(reach_of_address).max()
}

/// How widely an address is reachable. For a host name, all we know is that other hosts reach it.
pub(super) fn address_reachability(address: &str) -> Reachability {
    match address.parse::<IpAddr>() {
        Ok(ip) if ip.is_loopback() => Reachability::Host,
        Ok(ip) if is_public(ip) => Reachability::Internet,
        Err(_) if address == "localhost" => Reachability::Host,
        _ => Reachability::Network,
    }
}

/// Whether an address can be reached from the internet: not one of the private, shared, link-local, documentation,
/// benchmarking, multicast or reserved blocks (RFC 6890, RFC 3849, RFC 9637).
fn is_public(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => {
            let [a, b, ..] = ip.octets();
            let shared = a == 100 && (64..128).contains(&b);
            let benchmark = a == 198 && (b == 18 || b == 19);
            let protocol = ip.octets()[..3] == [192, 0, 0];
            let reserved = a == 0 || a >= 240;
            let local = ip.is_private() || ip.is_loopback() || ip.is_link_local();
            !(local
                || ip.is_documentation()
                || ip.is_multicast()
                || shared
                || benchmark
                || protocol
                || reserved)
        }
        IpAddr::V6(ip) => {
            let [first, second, ..] = ip.segments();
            // Only 2000::/3 is allocated.
            let global = first & 0xe000 == 0x2000;
            let documentation = (first == 0x2001 && second == 0x0db8) || (first == 0x3fff && second < 0x1000);
            global && !documentation
        }
    }
}

/// Whether clients need a certificate on every open port.
pub(super) fn requires_client_certificate(deployment: &Deployment, node: &Node) -> bool {
    let number = |name| match deployment.setting(node, name).map(|setting| &setting.value) {
        Some(SettingValue::Value(Value::Integer(number))) => Some(*number),
        _ => None,
    };
    let plain = number(PORT) != Some(0);
    let auth = deployment.setting(node, TLS_AUTH_CLIENTS).map(|setting| &setting.value);
    let is_required = matches!(auth, None | Some(SettingValue::Value(Value::Enum("yes"))));
    !plain && number(TLS_PORT).is_some_and(|port| port != 0) && is_required
}

/// A rule in the servers' syntax, without secrets.
pub(super) fn format_acl_rule(rule: &AclRule) -> String {
    match rule {
        AclRule::AddPassword(_) | AclRule::RemovePassword(_) => "a password".to_owned(),
        AclRule::AddHash(_) | AclRule::RemoveHash(_) => "a password's hash".to_owned(),
        // Print `~*`, which is better known than its alias `allkeys`.
        AclRule::AllKeys => "~*".to_owned(),
        other => {
            write_rule(other).map(|text| String::from_utf8_lossy(&text).into_owned()).unwrap_or_default()
        }
    }
}

/// Names in backticks: all of them, or the first three and the number of others.
pub(super) fn abbreviated_quoted_list(names: &[String]) -> String {
    let quoted: Vec<String> = names.iter().map(|name| format!("`{name}`")).collect();
    match quoted.as_slice() {
        [] => String::new(),
        [one] => one.clone(),
        [a, b] => format!("{a} and {b}"),
        [a, b, c] => format!("{a}, {b} and {c}"),
        [a, b, c, rest @ ..] => format!("{a}, {b}, {c} and {} more", rest.len()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_allocated_addresses_are_public() {
        for private in [
            "10.0.0.1",
            "172.16.0.1",
            "192.168.1.1",
            "169.254.1.1",
            "100.64.0.1",
            "100.127.255.255",
            "192.0.2.1",
            "198.51.100.7",
            "203.0.113.9",
            "198.18.0.1",
            "224.0.0.1",
            "255.255.255.255",
            "fd00::1",
            "fe80::1",
            "2001:db8::1",
            "3fff::1",
            "::ffff:8.8.8.8",
            "cache-a.internal",
        ] {
            assert_eq!(address_reachability(private), Reachability::Network, "{private}");
        }
        for public in ["8.8.8.8", "100.63.0.1", "100.128.0.1", "172.32.0.1", "2a00:1450::1", "2606:4700::1"] {
            assert_eq!(address_reachability(public), Reachability::Internet, "{public}");
        }
        for loopback in ["127.0.0.1", "127.9.9.9", "::1", "localhost"] {
            assert_eq!(address_reachability(loopback), Reachability::Host, "{loopback}");
        }
    }

    #[test]
    fn lists_stay_short() {
        let names = |count: usize| (0..count).map(|index| format!("c{index}")).collect::<Vec<_>>();
        assert_eq!(abbreviated_quoted_list(&names(1)), "`c0`");
        assert_eq!(abbreviated_quoted_list(&names(3)), "`c0`, `c1` and `c2`");
        assert_eq!(abbreviated_quoted_list(&names(5)), "`c0`, `c1`, `c2` and 2 more");
    }
}
