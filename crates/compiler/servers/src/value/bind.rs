//! `bind` and `rdma-bind`: addresses to listen on.

use super::cnum::{is_space, until_nul};
use super::context::{ParseContext, ParseOutcome};
use super::error::ValueError;
use super::resplit::effective_args;
use super::value::Value;

/// What one server version accepts in a list of addresses.
#[derive(Debug, Clone, Copy)]
pub(super) struct AddressListSyntax {
    /// The minimum number of arguments in a file; 1 if the server matches lines by name and number of arguments.
    pub(super) min: u8,
    pub(super) max: u8,
    /// Whether `-ADDRESS` (an optional address) and `::*` are supported.
    pub(super) optional_prefix: bool,
}

/// A list of addresses; a single empty argument is the empty list, if that is allowed.
pub(super) fn read_addresses(
    context: ParseContext<'_>,
    rules: AddressListSyntax,
    args: &[&[u8]],
) -> Result<ParseOutcome, ValueError> {
    if args.len() < usize::from(rules.min) {
        return context.bad_directive_error("one address or more", args);
    }
    let mut addresses = effective_args(context.server, args);
    if addresses.len() > usize::from(rules.max) {
        return Err(ValueError::TooManyAddresses { max: rules.max.into() });
    }
    if rules.min == 0 && matches!(addresses.as_slice(), [only] if only.is_empty()) {
        addresses.clear();
    }
    for address in &mut addresses {
        address.truncate(until_nul(address).len());
    }
    for address in &addresses {
        if !rules.optional_prefix && uses_6_2_syntax(address) {
            return Err(ValueError::UnsupportedAddressSyntax(address.clone()));
        }
        if !is_usable(address) {
            return Err(ValueError::UnusableAddress);
        }
    }
    Ok(ParseOutcome::exact(Value::Addresses(addresses)))
}

/// Whether the address could be valid on some host: not empty, and without whitespace. The C library itself
/// accepts `*` for all IPv4 addresses.
fn is_usable(address: &[u8]) -> bool {
    let host = address.trim_prefix(b"-");
    !host.is_empty() && !host.iter().any(|&b| is_space(b))
}

/// Whether the address uses syntax that was added in 6.2.
fn uses_6_2_syntax(address: &[u8]) -> bool {
    address == b"::*" || address.starts_with(b"-")
}

/// Parses the `CONFIG GET` format.
pub(super) fn parse_config_get_addresses(printed: &[u8]) -> Vec<Vec<u8>> {
    let addresses = printed.split(|byte| *byte == b' ').filter(|address| !address.is_empty());
    addresses.map(<[u8]>::to_vec).collect()
}
