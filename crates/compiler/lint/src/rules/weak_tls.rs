//! Detects deprecated TLS versions and broken ciphers.

use std::collections::BTreeSet;

use cachewright_diagnostic::Diagnostics;
use cachewright_model::{ConfigValue, Node, ServerSet};
use cachewright_servers::names::{SSL_MIN_VERSION, TLS_CIPHERS, TLS_PORT, TLS_PROTOCOLS};
use cachewright_servers::value::Value;

use crate::{Context, checks, rule};

rule!("weak-tls", group: Security, level: Warning, enabled: ByDefault, needs: Settings);
checks!(Fleet(check));

fn check(cx: &Context<'_>) {
    for servers in cx.fleet.servers_and_sentinels() {
        cx.report_all(check_servers(cx, servers));
    }
    for set in cx.fleet.memcached() {
        cx.report_all(check_memcached(cx, set));
    }
}

fn check_memcached(cx: &Context<'_>, set: &ServerSet) -> Diagnostics {
    let mut diagnostics = Diagnostics::default();
    let mut reported = BTreeSet::new();
    for option in set.nodes.iter().filter_map(|node| node.config.settings.own.get(SSL_MIN_VERSION)) {
        let version = match option.value.words().first().map(|word| word.trim()) {
            Some("0" | "tlsv1.0") => "1.0",
            Some("1" | "tlsv1.1") => "1.1",
            _ => continue,
        };
        let span = option.origin.span().unwrap_or(set.name.span);
        if !reported.insert(span) {
            continue;
        }
        let title =
            format!("`ssl_min_version` of `{}` allows TLS {version}, which is deprecated", set.name.value);
        diagnostics.push(
            cx.finding(span, title)
                .help("write 2 for TLS 1.2 and later, which is the default, or 3 for TLS 1.3 only")
                .owned_by(&set.name),
        );
    }
    diagnostics
}

/// A setting with a list of protocols or ciphers.
struct ListSetting {
    name: &'static str,
    weak_entries: fn(&str) -> Vec<String>,
    help: &'static str,
    note: &'static str,
}

const LIST_SETTINGS: [ListSetting; 2] = [
    ListSetting {
        name: TLS_PROTOCOLS,
        weak_entries: weak_protocols,
        help: "write `\"TLSv1.2 TLSv1.3\"`, the default, or remove the line",
        note: "TLS 1.0 and 1.1 are deprecated (RFC 8996)",
    },
    ListSetting {
        name: TLS_CIPHERS,
        weak_entries: weak_ciphers,
        help: "remove these from the list, or remove the line: OpenSSL's default list has none of them",
        note: "attackers can read or change data that these ciphers protect (RFC 7465, RFC 9325)",
    },
];

fn check_servers(cx: &Context<'_>, servers: &ServerSet) -> Diagnostics {
    let mut diagnostics = Diagnostics::default();
    let mut reported = BTreeSet::new();
    for node in &servers.nodes {
        for ListSetting { name, weak_entries, help, note } in LIST_SETTINGS {
            let Some(text) = tls_setting_text(servers, node, name) else { continue };
            let weak = weak_entries(&text);
            let span = node.setting_or_node_span(name);
            if weak.is_empty() || !reported.insert((name, span)) {
                continue;
            }
            let title = format!("`{name}` of {servers} is insecure: it allows `{}`", weak.join("`, `"));
            diagnostics.push(cx.finding(span, title).help(help).note(note).owned_by(servers.owner()));
        }
    }
    diagnostics
}

/// The text of a setting, if the servers use TLS.
fn tls_setting_text(servers: &ServerSet, node: &Node, name: &str) -> Option<String> {
    if servers.tls.is_none() && node.config.number(TLS_PORT)? == 0 {
        return None;
    }
    match &node.config.setting(name)?.value {
        ConfigValue::Known(Value::Text(text)) => Some(String::from_utf8_lossy(text).into_owned()),
        _ => None,
    }
}

fn weak_protocols(text: &str) -> Vec<String> {
    const DEPRECATED: [&str; 3] = ["TLSv1", "TLSv1.0", "TLSv1.1"];
    text.split_whitespace()
        .filter(|word| DEPRECATED.iter().any(|old| old.eq_ignore_ascii_case(word)))
        .map(str::to_owned)
        .collect()
}

/// The entries of an OpenSSL cipher list that add a broken cipher. Entries with `!` or `-` remove ciphers.
fn weak_ciphers(text: &str) -> Vec<String> {
    const WEAK_ALGORITHMS: [&str; 14] = [
        "NULL", "ENULL", "ANULL", "RC4", "RC2", "MD5", "DES", "3DES", "EXPORT", "EXP", "LOW", "ADH", "AECDH",
        "CBC3",
    ];
    let entries = text.split([':', ',', ' ']).filter(|entry| !entry.is_empty());
    // `!` bans a cipher for good, wherever it is in the list.
    let banned: Vec<String> =
        entries.clone().filter_map(|entry| entry.strip_prefix('!')).map(str::to_ascii_uppercase).collect();

    let mut weak = Vec::new();
    for entry in entries.filter(|entry| !entry.starts_with(['!', '-', '@', '+'])) {
        let name = entry.to_ascii_uppercase();
        // A name such as `DES-CBC3-SHA` lists its algorithms. It is harmless if it, or a weak one of those, is banned.
        let weak_parts: Vec<&str> =
            name.split(['-', '+', '_']).filter(|part| WEAK_ALGORITHMS.contains(part)).collect();
        let is_banned = banned.iter().any(|ban| *ban == name || weak_parts.contains(&ban.as_str()));
        if !weak_parts.is_empty() && !is_banned {
            weak.push(entry.to_owned());
        }
    }
    weak
}

#[cfg(test)]
mod tests {
    use super::{weak_ciphers, weak_protocols};
    use crate::testing::rule_names;

    #[test]
    fn deprecated_versions() {
        assert_eq!(weak_protocols("TLSv1.2 TLSv1.3"), [""; 0]);
        assert_eq!(weak_protocols("tlsv1 TLSv1.1 TLSv1.2"), ["tlsv1", "TLSv1.1"]);
    }

    #[test]
    fn deprecated_ciphers() {
        for valid in [
            "DEFAULT:!MEDIUM",
            "HIGH:!aNULL:!MD5",
            "ECDHE-ECDSA-AES128-GCM-SHA256:ECDHE-RSA-AES256-GCM-SHA384",
            "DEFAULT:-RC4:!3DES",
            "HIGH:RC4:!RC4",
            "DEFAULT@SECLEVEL=2",
        ] {
            assert_eq!(weak_ciphers(valid), [""; 0], "{valid}");
        }
        assert_eq!(weak_ciphers("HIGH:RC4-SHA:DES-CBC3-SHA:eNULL"), ["RC4-SHA", "DES-CBC3-SHA", "eNULL"]);
        assert_eq!(
            weak_ciphers("ADH-AES128-SHA,aNULL EXP-RC4-MD5"),
            ["ADH-AES128-SHA", "aNULL", "EXP-RC4-MD5"]
        );
    }

    #[test]
    fn only_servers_with_tls_are_reported() {
        let check = |tls: &str| {
            rule_names(&format!(
                "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n\
                 [redis.s]\nversion = \"7.2\"\ntopology = \"standalone\"\nhosts = [\"a\"]\n{tls}\n\
                 config.tls-ciphers = \"RC4-SHA\"\n"
            ))
        };
        assert_eq!(
            check("tls = { cert-file = \"/c\", key-file = \"/k\", ca-cert-file = \"/ca\" }"),
            ["weak-tls"]
        );
        assert_eq!(check(""), [""; 0]);
        let memcached = |version: &str| {
            rule_names(&format!(
                "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n\
                 [memcached.s]\nversion = \"1.6.46\"\nhosts = [\"a\"]\nbuild = {{ tls = true }}\n\
                 config = {{ enable-ssl = true, ssl_chain_cert = \"/c\", ssl_key = \"/k\", ssl_min_version = \"{version}\" }}\n"
            ))
        };
        assert_eq!(memcached("1"), ["weak-tls"]);
        assert_eq!(memcached("2"), [""; 0]);
    }
}
