//! Escapes untrusted text, with one escaper for each output language. Formats that cannot represent every value
//! (redis.conf, sh, systemd) have fallible writers in [`cachewright_servers::text`] instead.

pub mod markdown;
mod terminal;

use std::fmt::Write as _;

pub(crate) use self::terminal::escape_controls;
pub use self::terminal::{escape_controls_inline, has_ci_command, sanitize_output};

/// A double-quoted, single-line string that means the same in JSON, TOML, YAML, Python and `PromQL`.
pub fn string_literal(text: &str) -> String {
    json(&serde_json::Value::from(text).to_string())
}

/// Adds `\u` escapes to serialized JSON for everything that a terminal, a CI runner or a YAML parser would interpret.
pub fn json(serialized: &str) -> String {
    let mut escaped = String::with_capacity(serialized.len());
    for (index, c) in serialized.char_indices() {
        let is_control = c != '\n' && terminal::control_symbol(c).is_some();
        if is_control || terminal::starts_with_inline_command(&serialized[index..]) {
            let _ = write!(escaped, "\\u{:04x}", u32::from(c));
        } else {
            escaped.push(c);
        }
    }
    escaped
}

/// A quoted string of Terraform that is not a template.
pub fn hcl(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        if matches!(c, '"' | '\\') {
            escaped.extend(['\\', c]);
        } else if c.is_control() || terminal::control_symbol(c).is_some() {
            let _ = write!(escaped, "\\u{:04x}", u32::from(c));
        } else {
            escaped.push(c);
        }
    }
    // Escape the brace of `${` and `%{`. Terraform's own escape, `$${`, would not work after another `$`.
    let escaped = escaped.replace("${", "$\\u007b").replace("%{", "%\\u007b");
    format!("\"{escaped}\"")
}

/// Text for a `#` comment. It stays on one line, and Python cannot mistake it for an encoding declaration (PEP 263),
/// which could turn escapes back into line breaks.
pub fn comment_text(text: &str) -> String {
    let mut line = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            _ if terminal::control_symbol(c).is_some() => line.extend(c.escape_debug()),
            ':' | '=' if line.ends_with("coding") => line.extend([' ', c]),
            _ => line.push(c),
        }
    }
    line
}

/// The content of an XML element or attribute. XML 1.0 cannot represent control characters, so they become symbols.
pub fn xml(text: &str) -> String {
    with_entities(text, "&#", |c| !"<>&\"'".contains(c))
}

/// The content of a quoted Mermaid label. Mermaid interprets HTML, Markdown, `$$` and `%%{init}%%` even inside quotes.
pub fn mermaid(text: &str) -> String {
    with_entities(text, "#", |c| c.is_alphanumeric() || " -_.,:".contains(c))
}

/// Writes each character that is not safe as a numeric entity: `prefix`, its code, and `;`.
fn with_entities(text: &str, prefix: &str, is_safe: fn(char) -> bool) -> String {
    let escape = |c: char| if is_safe(c) { c.to_string() } else { format!("{prefix}{};", u32::from(c)) };
    escape_controls_inline(text).chars().map(escape).collect()
}

/// A label value in the Prometheus text format, without the surrounding quotes.
pub fn prometheus_label(text: &str) -> String {
    text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn string_literals_round_trip(text in "([\0-\u{a0}\u{2028}\u{ffff}😀]|##\\[|\n::error::){0,12}") {
            let literal = string_literal(&text);
            prop_assert_eq!(&serde_json::from_str::<String>(&literal).unwrap(), &text);
            prop_assert_eq!(&serde_yaml_ng::from_str::<String>(&literal).unwrap(), &text);
            let table: toml::Table = format!("key = {literal}").parse().unwrap();
            prop_assert_eq!(table["key"].as_str().unwrap(), &text);
            prop_assert_eq!(sanitize_output(&literal, false), literal.as_str());
        }
    }

    #[test]
    fn comments_have_no_line_break_or_encoding_declaration() {
        assert_eq!(comment_text("a\r\nb\u{2028}"), r"a\r\nb\u{2028}");
        assert_eq!(comment_text("coding:utf_7 fileencoding=utf_7"), "coding :utf_7 fileencoding =utf_7");
    }

    #[test]
    fn labels_cannot_close_their_quotes() {
        assert_eq!(xml("\"><a>&\0"), "&#34;&#62;&#60;a&#62;&#38;␀");
        assert_eq!(mermaid("eu-1\"]\n%%`#"), "eu-1#34;#93; #37;#37;#96;#35;");
        assert_eq!(prometheus_label("a\\\"} 1\nb"), r#"a\\\"} 1\nb"#);
    }
}
