//! String values and their checks (the `isValid*` functions in config.c).

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::context::{ParseContext, ParseOutcome};
use super::enumeration::truncate_at_nul;
use super::error::ValueError;
use super::value::Value;
use crate::catalog::StringValidator;

/// The longest announced host name (`NET_HOST_STR_LEN` minus the NUL).
const HOST_NAME_LIMIT: u32 = 255;
/// The longest announced address of Valkey 9.1 and Redis 8.10 (`NET_IP_STR_LEN` minus the NUL).
const ANNOUNCED_IP_LIMIT: u32 = 45;

/// The longest hash seed (measured on Valkey 9.1.2).
const HASH_SEED_LIMIT: u32 = 256;

#[derive(Debug, Clone, Copy)]
pub(super) struct StringConstraints {
    pub(super) validator: Option<StringValidator>,
    pub(super) max_bytes: Option<u32>,
    /// Whether text after a NUL byte is kept.
    pub(super) binary_safe: bool,
}

pub(super) fn read_text(
    context: ParseContext<'_>,
    constraints: StringConstraints,
    arg: &[u8],
) -> Result<ParseOutcome, ValueError> {
    let (text, misread) = if constraints.binary_safe { (arg, None) } else { truncate_at_nul(arg) };
    if let Some(max) = constraints.max_bytes {
        check_length(text, max)?;
    }
    if let Some(rule) = constraints.validator {
        run_validator(context, rule, text, arg)?;
    }
    Ok(ParseOutcome::new(Value::Text(text.to_vec()), misread))
}

/// Checks that a string follows a rule. `raw` is the whole argument, and `text` is what the server keeps of it, usually
/// up to the first NUL byte. Only the rules for node names and announced addresses check `raw`.
fn run_validator(
    context: ParseContext<'_>,
    rule: StringValidator,
    text: &[u8],
    raw: &[u8],
) -> Result<(), ValueError> {
    match rule {
        StringValidator::FileName => check_base_name(text),
        StringValidator::NonEmptyFileName | StringValidator::DirName => {
            not_empty(text).and_then(|()| check_base_name(text))
        }
        StringValidator::ClusterConfigFile => not_empty(text),
        StringValidator::ProcTitleTemplate => check_title_template(text),
        StringValidator::AnnouncedHostname => {
            check_length(text, HOST_NAME_LIMIT)?;
            check_bytes(text, |byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.'))
        }
        // Newer releases of both engines allow fewer characters in node names. The third arm is for all older ones.
        StringValidator::AnnouncedNodename if context.server.has_strict_valkey_node_names() => {
            check_bytes(raw, is_announce_char)
        }
        StringValidator::AnnouncedNodename if context.server.is_redis_at_least(8, 6, 3) => {
            check_bytes(raw, |byte| is_announce_char(byte) && byte != b':')
        }
        StringValidator::AnnouncedNodename => {
            check_bytes(raw, |byte| is_aux_char(byte, context.server.is_valkey_at_least(8, 0)))
        }
        StringValidator::AnnouncedIp => {
            check_length(text, ANNOUNCED_IP_LIMIT).and_then(|()| check_bytes(raw, is_announce_char))
        }
        StringValidator::Ip => empty_or(text, |text| text.parse::<IpAddr>().is_ok(), ValueError::NotIp),
        StringValidator::IpOrHostname
            if std::str::from_utf8(text).is_ok_and(|text| text.parse::<IpAddr>().is_ok()) =>
        {
            Ok(())
        }
        StringValidator::IpOrHostname => {
            check_length(text, ANNOUNCED_IP_LIMIT)?;
            run_validator(context, StringValidator::AnnouncedHostname, text, raw)
        }
        StringValidator::EmptyOrNotBlank if text.is_empty() || !text.trim_ascii().is_empty() => Ok(()),
        StringValidator::EmptyOrNotBlank => Err(ValueError::Empty),
        StringValidator::IpV4 => empty_or(text, |text| text.parse::<Ipv4Addr>().is_ok(), ValueError::NotIpV4),
        StringValidator::IpV6 => empty_or(text, |text| text.parse::<Ipv6Addr>().is_ok(), ValueError::NotIpV6),
        StringValidator::PreloadFile if text.starts_with(b"aof:/") || text.starts_with(b"rdb:/") => Ok(()),
        StringValidator::PreloadFile => Err(ValueError::NotAPreloadFile),
        StringValidator::DbHashSeed => check_length(text, HASH_SEED_LIMIT),
        StringValidator::Probability => {
            check_decimal(text, |number| number > 0.0 && number < 1.0, ValueError::NotAProbability)
        }
        StringValidator::NonNegativeDecimal => {
            check_decimal(text, |number| number >= 0.0, ValueError::NotANonNegativeDecimal)
        }
    }
}

fn check_length(text: &[u8], max: u32) -> Result<(), ValueError> {
    let fits = u32::try_from(text.len()).is_ok_and(|length| length <= max);
    fits.ok_or(ValueError::TooLong { max })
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

/// Accepts an empty or a valid string, and rejects others with `reason`.
fn empty_or(text: &[u8], is_valid: impl Fn(&str) -> bool, reason: ValueError) -> Result<(), ValueError> {
    let valid = text.is_empty() || std::str::from_utf8(text).is_ok_and(is_valid);
    valid.ok_or(reason)
}

fn check_decimal(text: &[u8], is_in_range: fn(f64) -> bool, reason: ValueError) -> Result<(), ValueError> {
    empty_or(text, |text| text.parse().is_ok_and(is_in_range), reason)
}

/// The characters that are allowed in the auxiliary fields of the cluster's nodes file, such as the node name
/// (cluster.c: isValidAuxChar). `allow_colon` is for Valkey 8.0 and later.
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
    // Whether the expanded title has anything but spaces.
    let mut has_text = false;
    while let Some((&byte, tail)) = rest.split_first() {
        rest = tail;
        if byte != b'{' {
            has_text |= byte != b' ';
        } else if let Some(tail) = rest.strip_prefix(b"{") {
            rest = tail;
            has_text = true;
        } else {
            let end = rest.iter().position(|b| *b == b'}').ok_or(ValueError::BadProcTitleTemplate)?;
            has_text |= expands_to_text(&rest[..end]).ok_or(ValueError::BadProcTitleTemplate)?;
            rest = &rest[end + 1..];
        }
    }
    has_text.ok_or(ValueError::BadProcTitleTemplate)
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
