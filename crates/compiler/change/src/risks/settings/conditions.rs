//! The predicates for `RiskyChange::is_safe`. Each takes the old and the new value of a setting, and returns whether
//! that change avoids one particular risk. So `changes_to_yes` goes with a risk of turning the setting off.
//!
//! Most are false if a value that matters is unknown, so that the risk is reported.

use std::net::Ipv6Addr;

use cachewright_model::access::{Reachability, address_reachability};
use cachewright_model::{ConfigValue, Service};
use cachewright_servers::value::{SavePoint, Value};

pub(super) fn never_safe(_: &ConfigValue, _: &ConfigValue) -> bool {
    false
}

pub(super) fn changes_to_yes(_: &ConfigValue, new: &ConfigValue) -> bool {
    new.known() == Some(&Value::Bool(true))
}

pub(super) fn changes_to_no(_: &ConfigValue, new: &ConfigValue) -> bool {
    new.known() == Some(&Value::Bool(false))
}

/// 0 closes a port, lifts a limit or turns a feature off.
pub(super) fn not_zero(_: &ConfigValue, new: &ConfigValue) -> bool {
    number(new) != Some(0)
}

pub(super) fn changes_to_non_empty(_: &ConfigValue, new: &ConfigValue) -> bool {
    match new {
        ConfigValue::Secret { .. } => true,
        ConfigValue::Known(Value::Text(text)) => !text.is_empty(),
        ConfigValue::Known(Value::Save(points)) => !points.is_empty(),
        _ => false,
    }
}

/// A port that was closed has no clients.
pub(super) fn was_closed(old: &ConfigValue, _: &ConfigValue) -> bool {
    number(old) == Some(0)
}

/// The addresses of `bind`, or of memcached's `-l`. `* -::*` is another way to write `0.0.0.0 ::`: the dash only lets the
/// server start without that address.
fn addresses(value: &ConfigValue) -> Option<Vec<String>> {
    let all: Vec<&[u8]> = match value {
        ConfigValue::Known(Value::Addresses(list)) if !list.is_empty() => {
            list.iter().map(Vec::as_slice).collect()
        }
        ConfigValue::Known(Value::Text(list)) => list.split(|byte| *byte == b',').collect(),
        // Without an address, servers listen everywhere.
        ConfigValue::Unset | ConfigValue::Known(Value::Addresses(_)) => vec![b"*", b"::*"],
        _ => return None,
    };
    Some(all.into_iter().map(canonical_address).collect())
}

fn canonical_address(address: &[u8]) -> String {
    match address.trim_prefix(b"-") {
        b"*" => "0.0.0.0".to_owned(),
        b"::*" => "::".to_owned(),
        other => String::from_utf8_lossy(other).into_owned(),
    }
}

fn listens_on(addresses: &[String], address: &str) -> bool {
    let wildcard = if address.parse::<Ipv6Addr>().is_ok() { "::" } else { "0.0.0.0" };
    addresses.iter().any(|own| own == address || own == wildcard)
}

/// Whether the server still listens on every old address, apart from what [`keeps_ipv6`] is about.
pub(super) fn keeps_addresses(old: &ConfigValue, new: &ConfigValue) -> bool {
    let Some((old, new)) = addresses(old).zip(addresses(new)) else { return false };
    let keeps_all_of_ipv4 = [&old, &new].iter().all(|addresses| listens_on(addresses, "0.0.0.0"));
    keeps_all_of_ipv4 || old.iter().all(|address| listens_on(&new, address))
}

/// False if a server that goes on listening on all of IPv4 loses an address, as when `0.0.0.0` replaces the default.
pub(super) fn keeps_ipv6(old: &ConfigValue, new: &ConfigValue) -> bool {
    let lists = addresses(old).zip(addresses(new));
    !keeps_addresses(old, new)
        || lists.is_some_and(|(old, new)| old.iter().all(|address| listens_on(&new, address)))
}

/// Whether the new addresses expose the server no more than the old ones. A move to another address of the same kind
/// does not.
pub(super) fn reaches_no_further(old: &ConfigValue, new: &ConfigValue) -> bool {
    let Some((old, new)) = addresses(old).zip(addresses(new)) else { return false };
    new.iter().all(|address| listens_on(&old, address)) || Reach::new(&new) <= Reach::new(&old)
}

/// From how far a list of addresses can be reached. The fields are compared in their order.
#[derive(PartialEq, PartialOrd)]
struct Reach {
    has_wildcard: bool,
    /// Of the addresses that other hosts can reach: the widest reach, and their number.
    widest: Option<Reachability>,
    remote_addresses: usize,
}

impl Reach {
    fn new(addresses: &[String]) -> Self {
        let remote = addresses
            .iter()
            .map(|address| address_reachability(address))
            .filter(|reach| *reach > Reachability::Host);
        Reach {
            has_wildcard: addresses.iter().any(|address| address == "0.0.0.0" || address == "::"),
            widest: remote.clone().max(),
            remote_addresses: remote.count(),
        }
    }
}

/// For a file or a name that was not set before, so that nothing depends on it.
pub(super) fn was_empty(old: &ConfigValue, _: &ConfigValue) -> bool {
    *old == ConfigValue::Unset || matches!(old.known(), Some(Value::Text(text)) if text.is_empty())
}

pub(super) fn changes_to_empty(old: &ConfigValue, new: &ConfigValue) -> bool {
    was_empty(new, old)
}

pub(super) fn not_lowered(old: &ConfigValue, new: &ConfigValue) -> bool {
    number(old).zip(number(new)).is_some_and(|(old, new)| new >= old)
}

pub(super) fn not_raised(old: &ConfigValue, new: &ConfigValue) -> bool {
    not_lowered(new, old)
}

/// Whether a keyword stays, or moves to the right in `order`.
pub(super) fn moves_up(order: [&str; 3], old: &ConfigValue, new: &ConfigValue) -> bool {
    let rank = |value| order.into_iter().position(|known| keyword(value) == Some(known));
    rank(old).zip(rank(new)).is_some_and(|(old, new)| new >= old)
}

/// Whether the permissions of a socket have no new bits.
pub(super) fn gains_no_bits(old: &ConfigValue, new: &ConfigValue) -> bool {
    matches!((old.known(), new.known()), (Some(Value::Octal(old)), Some(Value::Octal(new))) if new & !old == 0)
}

/// Whether each old save point is still met. No save points at all are a risk of their own.
pub(super) fn saves_as_often(old: &ConfigValue, new: &ConfigValue) -> bool {
    let Some(Value::Save(old)) = old.known() else { return false };
    let Some(Value::Save(new)) = new.known() else { return false };
    new.is_empty() || old.iter().all(|point| is_covered(point, new))
}

/// Whether one of `points` saves whenever `point` would.
fn is_covered(point: &SavePoint, points: &[SavePoint]) -> bool {
    points.iter().any(|other| other.seconds <= point.seconds && other.changes <= point.changes)
}

pub(super) fn number(value: &ConfigValue) -> Option<i128> {
    value.known()?.as_number()
}

pub(super) fn keyword(value: &ConfigValue) -> Option<&'static str> {
    value.known()?.as_enum()
}

/// Whether the new limit is at least the old one, where 0 means unlimited. If a size is compared with a percentage,
/// this is only true if the limit is removed.
pub(super) fn limit_not_lowered(old: &ConfigValue, new: &ConfigValue) -> bool {
    if let (Some(Value::Percent(old)), Some(Value::Percent(new))) = (old.known(), new.known()) {
        return new >= old;
    }
    match (number(old), number(new)) {
        (_, Some(0)) => true,
        (Some(old), Some(new)) => old != 0 && new >= old,
        _ => false,
    }
}

/// Whether the new limit is at most the old one, where 0 means unlimited.
pub(super) fn limit_not_raised(old: &ConfigValue, new: &ConfigValue) -> bool {
    limit_not_lowered(new, old)
}

/// Whether this many clients fit into the lowest open file limit that a rendered unit sets. Servers do not report their
/// actual limit.
pub(super) fn fits_min_file_limit(clients: &ConfigValue) -> bool {
    number(clients)
        .is_some_and(|clients| clients <= i128::from(Service::MIN_OPEN_FILES - Service::RESERVED_FDS))
}

/// Whether the same kind of keys is evicted: `allkeys-lru` and `allkeys-lfu` only differ in the order.
pub(super) fn evicts_same_keys(old: &ConfigValue, new: &ConfigValue) -> bool {
    let kind = |policy| keyword(policy)?.split('-').next();
    kind(old).is_some() && kind(old) == kind(new)
}

/// Whether `notify-keyspace-events` still has every old class of events.
pub(super) fn keeps_all_events(old: &ConfigValue, new: &ConfigValue) -> bool {
    matches!((old.known(), new.known()), (Some(Value::Events(old)), Some(Value::Events(new))) if new.has(*old))
}

/// Whether the new path does not look like a data or configuration file, which a log or PID file would overwrite.
pub(super) fn names_no_server_file(_: &ConfigValue, new: &ConfigValue) -> bool {
    let endings: [&[u8]; 5] = [b".acl", b".aof", b".conf", b".manifest", b".rdb"];
    !matches!(new.known(), Some(Value::Text(path)) if endings.iter().any(|ending| path.ends_with(ending)))
}
