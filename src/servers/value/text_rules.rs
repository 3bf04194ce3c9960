//! String values and their checks (the `isValid*` functions in config.c).

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use crate::servers::catalog::TextRule;

use super::context::{ParseContext, ParseOutcome};
use super::enumeration::c_string;
use super::error::ValueError;
use super::value::Value;

/// The longest announced host name (`NET_HOST_STR_LEN` minus the NUL).
const HOST_NAME_LIMIT: u32 = 255;
/// The longest announced address of Valkey 9.1 and Redis 8.10 (`NET_IP_STR_LEN` minus the NUL).
const ANNOUNCED_IP_LIMIT: u32 = 45;

/// The longest hash seed (measured on Valkey 9.1.2).
const HASH_SEED_LIMIT: u32 = 256;

#[derive(Debug, Clone, Copy)]
pub(super) struct TextConstraints {
    pub(super) rule: Option<TextRule>,
    pub(super) max_bytes: Option<u32>,
    /// Whether text after a NUL byte is kept.
    pub(super) binary: bool,
}

pub(super) fn read_text(
    context: ParseContext<'_>,
    constraints: TextConstraints,
    arg: &[u8],
) -> Result<ParseOutcome, ValueError> {
    let (text, misread) = if constraints.binary { (arg, None) } else { c_string(arg) };
    if let Some(max) = constraints.max_bytes {
        check_length(text, max)?;
    }
    if let Some(rule) = constraints.rule {
        check_rule(context, rule, text, arg)?;
    }
    Ok(ParseOutcome::new(Value::Text(text.to_vec()), misread))
}

/// Checks that a string follows a rule. Most rules stop at the first NUL byte, except those of Valkey 9.1 and for node
/// names.
fn check_rule(context: ParseContext<'_>, rule: TextRule, text: &[u8], raw: &[u8]) -> Result<(), ValueError> {
    match rule {
        TextRule::FileName => check_base_name(text),
        TextRule::NonEmptyFileName | TextRule::DirName => {
            not_empty(text).and_then(|()| check_base_name(text))
        }
        TextRule::ClusterConfigFile => not_empty(text),
        TextRule::ProcTitleTemplate => check_title_template(text),
        TextRule::AnnouncedHostname => {
            check_length(text, HOST_NAME_LIMIT)?;
            check_bytes(text, |byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.'))
        }
        TextRule::AnnouncedNodename if context.server.has_strict_valkey_node_names() => {
            check_bytes(raw, is_announce_char)
        }
        TextRule::AnnouncedNodename if context.server.is_redis_from(8, 6, 3) => {
            check_bytes(raw, |byte| is_announce_char(byte) && byte != b':')
        }
        TextRule::AnnouncedNodename => {
            check_bytes(raw, |byte| is_aux_char(byte, context.server.is_valkey_from(8, 0)))
        }
        TextRule::AnnouncedIp => {
            check_length(text, ANNOUNCED_IP_LIMIT).and_then(|()| check_bytes(raw, is_announce_char))
        }
        TextRule::Ip => empty_or(text, |text| text.parse::<IpAddr>().is_ok(), ValueError::NotIp),
        TextRule::IpOrHostname
            if std::str::from_utf8(text).is_ok_and(|text| text.parse::<IpAddr>().is_ok()) =>
        {
            Ok(())
        }
        TextRule::IpOrHostname => {
            check_length(text, ANNOUNCED_IP_LIMIT)?;
            check_rule(context, TextRule::AnnouncedHostname, text, raw)
        }
        TextRule::EmptyOrNotBlank if text.is_empty() || !text.trim_ascii().is_empty() => Ok(()),
        TextRule::EmptyOrNotBlank => Err(ValueError::Empty),
        TextRule::IpV4 => empty_or(text, |text| text.parse::<Ipv4Addr>().is_ok(), ValueError::NotIpV4),
        TextRule::IpV6 => empty_or(text, |text| text.parse::<Ipv6Addr>().is_ok(), ValueError::NotIpV6),
        TextRule::PreloadFile if text.starts_with(b"aof:/") || text.starts_with(b"rdb:/") => Ok(()),
        TextRule::PreloadFile => Err(ValueError::NotAPreloadFile),
        TextRule::DbHashSeed => check_length(text, HASH_SEED_LIMIT),
    }
}

fn check_length(text: &[u8], max: u32) -> Result<(), ValueError> {
    let fits = u32::try_from(text.len()).is_ok_and(|length| length <= max);
    if fits { Ok(()) } else { Err(ValueError::TooLong { max }) }
}

fn not_empty(text: &[u8]) -> Result<(), ValueError> {
    if text.is_empty() { Err(ValueError::Empty) } else { Ok(()) }
}

/// A name without `/` and `\` (util.c: pathIsBaseName).
fn check_base_name(text: &[u8]) -> Result<(), ValueError> {
    if text.iter().any(|byte| matches!(byte, b'/' | b'\\')) { Err(ValueError::NotABaseName) } else { Ok(()) }
}

fn check_bytes(text: &[u8], allowed: impl Fn(u8) -> bool) -> Result<(), ValueError> {
    match text.iter().find(|byte| !allowed(**byte)) {
        Some(byte) => Err(ValueError::BadCharacter(*byte)),
        None => Ok(()),
    }
}

fn empty_or(text: &[u8], is_valid: impl Fn(&str) -> bool, reason: ValueError) -> Result<(), ValueError> {
    let valid = text.is_empty() || std::str::from_utf8(text).is_ok_and(is_valid);
    if valid { Ok(()) } else { Err(reason) }
}

/// The characters that are allowed in the cluster's nodes file (cluster.c: isValidAuxChar); Valkey 8.0 allows the
/// colon.
fn is_aux_char(byte: u8, allow_colon: bool) -> bool {
    let reserved = byte == 0 || b"!#$%&()*+;<>?@[]^{|}~".contains(&byte);
    !reserved && (allow_colon || byte != b':')
}

/// The characters that Valkey 9.1 allows in announced names and addresses (measured on 9.1.2).
fn is_announce_char(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte >= 0x80 || matches!(byte, b'-' | b'.' | b'/' | b':' | b'_' | b'`')
}

/// A process title template: `{{` is a brace, `{name}` is one of seven variables, and the result must not be empty
/// (sds.c: sdstemplate; server.c: validateProcTitleTemplate).
fn check_title_template(text: &[u8]) -> Result<(), ValueError> {
    let mut rest = text;
    let mut has_text = false;
    while let Some((&byte, tail)) = rest.split_first() {
        rest = tail;
        if byte != b'{' {
            has_text |= byte != b' ';
        } else if let Some(tail) = rest.strip_prefix(b"{") {
            (rest, has_text) = (tail, true);
        } else {
            let end = rest.iter().position(|b| *b == b'}').ok_or(ValueError::BadTemplate)?;
            has_text |= expands_to_text(&rest[..end]).ok_or(ValueError::BadTemplate)?;
            rest = &rest[end + 1..];
        }
    }
    if has_text { Ok(()) } else { Err(ValueError::BadTemplate) }
}

/// Whether a variable has a value when the file is checked; `None` for an unknown variable. The title is still empty
/// then, and mode and socket may be.
fn expands_to_text(variable: &[u8]) -> Option<bool> {
    match variable {
        b"title" | b"server-mode" | b"unixsocket" => Some(false),
        b"listen-addr" | b"config-file" | b"port" | b"tls-port" => Some(true),
        _ => None,
    }
}
