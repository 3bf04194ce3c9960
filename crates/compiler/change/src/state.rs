//! What a running server reports about its cluster, its links and its peers, as a value of a difference.
//!
//! Baselines contain these in their printed form, and [`State::parse`] reads that back. If the words change, the old
//! ones must stay readable.
//!
//! A baseline is a file of differences that the user has accepted, so that `drift` no longer fails on them.

use std::fmt;

use cachewright_live::Instance;
use cachewright_model::peers::Address;
use time::{Date, Month};

/// One such report. A `String` names another server: as in the spec, or else by its address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum State {
    /// A cluster node that knows no other.
    Alone,
    /// A node that the other nodes of the cluster do not know.
    UnknownToOthers,
    PrimaryWithoutSlots,
    /// `cluster_state:fail`.
    ClusterDown,
    /// A shard of the spec, by its number.
    Shard(u16),
    /// The shard of a primary that has none in the spec.
    ShardOf(String),
    /// Slots that no node serves.
    NotServed,
    /// Slots that are migrating to this node.
    MovingTo(String),
    /// Slots that are being imported from this node.
    MovingFrom(String),
    /// A replica without a link to this primary.
    LinkDown(String),
    /// A replica that copies the data of this primary.
    Syncing(String),
    /// A replica whose link to this primary is open, but carries nothing.
    CutOff(String),
    /// A primary to which no replica is connected.
    WithoutReplicas,
    /// An instance that a sentinel reaches.
    Up,
    /// An instance that a sentinel does not reach. At least one flag is set.
    Down(DownFlags),
    FailingOver,
    FailoverImpossible,
    Quorum(u32),
    /// Where a sentinel expects a primary.
    Address(Address),
    /// The last day of a certificate.
    ValidUntil(Date),
}

/// Sentinel's flags `s_down`, `o_down` and `disconnected`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DownFlags([bool; 3]);

impl DownFlags {
    const NAMES: [&str; 3] = ["s_down", "o_down", "disconnected"];

    /// `None` if the instance has none of the flags.
    pub(super) fn from_instance(instance: &Instance) -> Option<Self> {
        let flags = [instance.is_down, instance.is_agreed_down, instance.is_disconnected];
        flags.contains(&true).then_some(DownFlags(flags))
    }

    fn parse(text: &str) -> Option<Self> {
        let mut flags = [false; 3];
        for word in text.split(',') {
            flags[Self::NAMES.iter().position(|name| *name == word.trim())?] = true;
        }
        Some(DownFlags(flags))
    }
}

impl State {
    /// Reads the printed form. `None` for any other text.
    pub fn parse(text: &str) -> Option<State> {
        if let Some(link) = text.strip_prefix("replica of ") {
            return match link.rsplit_once(", ")? {
                (primary, "link down") => Some(State::LinkDown(primary.to_owned())),
                (primary, "sync in progress") => Some(State::Syncing(primary.to_owned())),
                (primary, "cut off") => Some(State::CutOff(primary.to_owned())),
                _ => None,
            };
        }
        let words: Vec<&str> = text.split_whitespace().collect();
        Some(match words[..] {
            ["alone"] => State::Alone,
            ["unknown", "to", "the", "others"] => State::UnknownToOthers,
            ["a", "primary", "without", "slots"] => State::PrimaryWithoutSlots,
            ["a", "primary", "without", "replicas"] => State::WithoutReplicas,
            ["fail"] => State::ClusterDown,
            ["shard", number] => State::Shard(number.parse().ok()?),
            ["the", "shard", "of", ref node @ ..] => State::ShardOf(node.join(" ")),
            ["not", "served"] => State::NotServed,
            ["moving", "to", ref node @ ..] => State::MovingTo(node.join(" ")),
            ["moving", "here", "from", ref node @ ..] => State::MovingFrom(node.join(" ")),
            ["up"] => State::Up,
            ["failing", "over"] => State::FailingOver,
            ["impossible"] => State::FailoverImpossible,
            ["valid", "until", date] => State::ValidUntil(parse_date(date)?),
            [number] if let Ok(quorum) = number.parse() => State::Quorum(quorum),
            [host, port] if let Ok(port) = port.parse() => State::Address(Address::new(host, port)),
            _ => State::Down(DownFlags::parse(text)?),
        })
    }

    /// Like `==`, but an address may be spelled in another way.
    pub fn is_same(&self, other: &State) -> bool {
        match (self, other) {
            (State::Address(own), State::Address(other)) => own.canonical() == other.canonical(),
            _ => self == other,
        }
    }
}

fn parse_date(text: &str) -> Option<Date> {
    let [year, month, day] = text.split('-').collect::<Vec<_>>()[..] else { return None };
    let month = Month::try_from(month.parse::<u8>().ok()?).ok()?;
    Date::from_calendar_date(year.parse().ok()?, month, day.parse().ok()?).ok()
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            State::Alone => f.write_str("alone"),
            State::UnknownToOthers => f.write_str("unknown to the others"),
            State::PrimaryWithoutSlots => f.write_str("a primary without slots"),
            State::ClusterDown => f.write_str("fail"),
            State::Shard(number) => write!(f, "shard {number}"),
            State::ShardOf(primary) => write!(f, "the shard of {primary}"),
            State::NotServed => f.write_str("not served"),
            State::MovingTo(node) => write!(f, "moving to {node}"),
            State::MovingFrom(node) => write!(f, "moving here from {node}"),
            State::LinkDown(primary) => write!(f, "replica of {primary}, link down"),
            State::Syncing(primary) => write!(f, "replica of {primary}, sync in progress"),
            State::CutOff(primary) => write!(f, "replica of {primary}, cut off"),
            State::WithoutReplicas => f.write_str("a primary without replicas"),
            State::Up => f.write_str("up"),
            State::Down(DownFlags(flags)) => {
                let set = DownFlags::NAMES.into_iter().zip(flags).filter(|(_, is_set)| **is_set);
                f.write_str(&set.map(|(name, _)| name).collect::<Vec<_>>().join(", "))
            }
            State::FailingOver => f.write_str("failing over"),
            State::FailoverImpossible => f.write_str("impossible"),
            State::Quorum(quorum) => write!(f, "{quorum}"),
            State::Address(Address { host, port }) => write!(f, "{host} {port}"),
            State::ValidUntil(date) => write!(f, "valid until {date}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// These texts are in people's baselines.
    #[test]
    fn each_state_is_read_as_it_is_printed() {
        let node = || "the node at 10.0.0.9:7000".to_owned();
        for (text, state) in [
            ("alone", State::Alone),
            ("unknown to the others", State::UnknownToOthers),
            ("a primary without slots", State::PrimaryWithoutSlots),
            ("fail", State::ClusterDown),
            ("shard 2", State::Shard(2)),
            ("the shard of the node at 10.0.0.9:7000", State::ShardOf(node())),
            ("not served", State::NotServed),
            ("moving to the node at 10.0.0.9:7000", State::MovingTo(node())),
            ("moving here from the node at 10.0.0.9:7000", State::MovingFrom(node())),
            ("replica of a-7000, link down", State::LinkDown("a-7000".to_owned())),
            ("replica of 10.0.0.1 6379, sync in progress", State::Syncing("10.0.0.1 6379".to_owned())),
            ("replica of a-7000, cut off", State::CutOff("a-7000".to_owned())),
            ("a primary without replicas", State::WithoutReplicas),
            ("up", State::Up),
            ("s_down, disconnected", State::Down(DownFlags([true, false, true]))),
            ("failing over", State::FailingOver),
            ("impossible", State::FailoverImpossible),
            ("2", State::Quorum(2)),
            ("::1 6379", State::Address(Address::new("::1", 6379))),
            (
                "valid until 2027-03-01",
                State::ValidUntil(Date::from_calendar_date(2027, Month::March, 1).unwrap()),
            ),
        ] {
            assert_eq!(state.to_string(), text);
            assert_eq!(State::parse(text), Some(state));
        }
        for text in ["", "down", "shard two", "valid until 2027-13-01", "replica of a"] {
            assert_eq!(State::parse(text), None, "{text}");
        }
    }
}
