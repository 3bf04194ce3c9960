//! `replicaof`: the primary of a replica, or `no one`.

use super::cnum::{strtoll, until_nul};
use super::context::{ParseContext, ParseOutcome};
use super::error::{Misread, ValueError};
use super::resplit::effective_args;
use super::value::{PrimaryAddress, Value};

/// Parses `HOST PORT` or `no one`. `port_checked` is false before 6.0.9, which ignores text after the port's digits.
pub(super) fn read_replicaof(
    context: ParseContext<'_>,
    port_checked: bool,
    args: &[&[u8]],
) -> Result<ParseOutcome, ValueError> {
    let words = effective_args(context.server, args);
    let [host, port] = words.as_slice() else {
        return context.special_arity_error("a host and a port, or `no one`", args);
    };
    if until_nul(host).eq_ignore_ascii_case(b"no") && until_nul(port).eq_ignore_ascii_case(b"one") {
        return Ok(ParseOutcome::exact(Value::ReplicaOf(None)));
    }

    let number = strtoll(port, 10);
    if port_checked && !number.rest.is_empty() {
        return Err(ValueError::BadPort);
    }
    let Ok(effective_port) = u16::try_from(number.truncate_to_i32()) else { return Err(ValueError::BadPort) };
    let misread = if !number.has_digits || !number.rest.is_empty() {
        Some(Misread::NotNumeric)
    } else {
        (i64::from(effective_port) != number.value).then_some(Misread::Wraps)
    };
    let primary = PrimaryAddress { host: until_nul(host).to_vec(), port: effective_port };
    Ok(ParseOutcome::new(Value::ReplicaOf(Some(primary)), misread))
}

/// Parses the `CONFIG GET` format: empty, or a host and a port.
pub(super) fn parse_config_get_replicaof(printed: &[u8]) -> Option<Value> {
    if printed.is_empty() {
        return Some(Value::ReplicaOf(None));
    }
    let space = printed.iter().rposition(|byte| *byte == b' ')?;
    let port = std::str::from_utf8(&printed[space + 1..]).ok()?.parse().ok()?;
    Some(Value::ReplicaOf(Some(PrimaryAddress { host: printed[..space].to_vec(), port })))
}
