//! Detects deprecated TLS versions and broken ciphers.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span};
use cachewright_model::{Deployment, Model, Node, ReadConfig, SettingValue};
use cachewright_servers::names::{SSL_MIN_VERSION, TLS_CIPHERS, TLS_PORT, TLS_PROTOCOLS};
use cachewright_servers::value::Value;

use crate::rule;

rule!("weak-tls", group: Security, level: Warning, enabled: ByDefault, needs: Settings);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for servers in model.servers_and_sentinels() {
        diagnostics.append(check_servers(servers));
    }
    for deployment in model.memcached() {
        let mut reported: Vec<Span> = Vec::new();
        for option in deployment.nodes.iter().filter_map(|node| node.overrides.get(SSL_MIN_VERSION)) {
            let version = match option.first_arg().map(str::trim) {
                Some("0" | "tlsv1.0") => "1.0",
                Some("1" | "tlsv1.1") => "1.1",
                _ => continue,
            };
            let span = option.origin.span().unwrap_or(deployment.name.span);
            if !reported.contains(&span) {
                reported.push(span);
                let title = format!(
                    "`ssl_min_version` of `{}` allows TLS {version}, which is deprecated",
                    deployment.name.value
                );
                diagnostics.push(
                    Diagnostic::new(RULE, span, title)
                        .help("write 2 for TLS 1.2 and later, which is the default, or 3 for TLS 1.3 only")
                        .owned_by(&deployment.name),
                );
            }
        }
    }
}

fn check_servers(servers: &Deployment) -> Diagnostics {
    let mut diagnostics = Diagnostics::default();
    let mut reported: Vec<(&str, Span)> = Vec::new();
    for node in &servers.nodes {
        for (name, weak) in
            [(TLS_PROTOCOLS, weak_protocols as fn(&str) -> Vec<String>), (TLS_CIPHERS, weak_ciphers)]
        {
            let Some(text) = tls_setting_text(servers, node, name) else { continue };
            let (weak, span) = (weak(&text), servers.config_for(node).setting_or_node_span(name));
            if weak.is_empty() || reported.contains(&(name, span)) {
                continue;
            }
            reported.push((name, span));
            let names: Vec<String> = weak.iter().map(|word| format!("`{word}`")).collect();
            let title = format!("`{name}` of {servers} is insecure: it allows {}", names.join(", "));
            let (help, note) = if name == TLS_PROTOCOLS {
                (
                    "write `\"TLSv1.2 TLSv1.3\"`, the default, or remove the line",
                    "TLS 1.0 and 1.1 are deprecated (RFC 8996)",
                )
            } else {
                (
                    "remove these from the list, or remove the line: OpenSSL's default list has none of them",
                    "attackers can read or change data that these ciphers protect (RFC 7465, RFC 9325)",
                )
            };
            diagnostics
                .push(Diagnostic::new(RULE, span, title).help(help).note(note).owned_by(servers.owner()));
        }
    }
    diagnostics
}

/// The text of a setting, if the servers use TLS.
fn tls_setting_text(servers: &Deployment, node: &Node, name: &str) -> Option<String> {
    if servers.spec.tls.is_none() && servers.config_for(node).number(TLS_PORT)? == 0 {
        return None;
    }
    match &servers.config_for(node).setting(name)?.value {
        SettingValue::Value(Value::Text(text)) => Some(String::from_utf8_lossy(text).into_owned()),
        _ => None,
    }
}

fn weak_protocols(text: &str) -> Vec<String> {
    let deprecated =
        |word: &&str| ["TLSv1", "TLSv1.0", "TLSv1.1"].iter().any(|old| old.eq_ignore_ascii_case(word));
    text.split_whitespace().filter(deprecated).map(str::to_owned).collect()
}

/// The entries of an OpenSSL cipher list that add a broken cipher. Entries with `!` or `-` remove ciphers.
fn weak_ciphers(text: &str) -> Vec<String> {
    const WEAK_ALGORITHMS: [&str; 14] = [
        "NULL", "ENULL", "ANULL", "RC4", "RC2", "MD5", "DES", "3DES", "EXPORT", "EXP", "LOW", "ADH", "AECDH",
        "CBC3",
    ];
    let words = || text.split([':', ',', ' ']).filter(|word| !word.is_empty());
    let parts = |word: &str| word.split(['-', '+', '_']).map(str::to_ascii_uppercase).collect::<Vec<_>>();
    let banned: Vec<String> =
        words().filter_map(|word| word.strip_prefix('!')).map(str::to_ascii_uppercase).collect();
    let adds = |word: &&str| !word.starts_with(['!', '-', '@', '+']);
    let is_weak = |word: &&str| {
        let weak: Vec<String> =
            parts(word).into_iter().filter(|part| WEAK_ALGORITHMS.contains(&part.as_str())).collect();
        !weak.is_empty()
            && !weak.iter().any(|part| banned.contains(part))
            && !banned.contains(&word.to_ascii_uppercase())
    };
    words().filter(adds).filter(is_weak).map(str::to_owned).collect()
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
