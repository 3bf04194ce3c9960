//! Who can open a connection to a Redis or Valkey server. Several settings decide that together, so none of them can be
//! judged alone.

use cachewright_servers::names::{BIND, PROTECTED_MODE};
use cachewright_servers::value::Value;

use super::{Reachability, address_reachability, protected_mode_applies};
use crate::{Assumed, Listeners, NodeKind, ServerConfig, is_wildcard};

/// The ways into a server over TCP.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Entrances {
    /// Whether every user of its host can connect, without a certificate.
    pub admits_local_users: bool,
    /// Whether it listens on 127.0.0.1, and on `::1`.
    pub on_loopback: [bool; 2],
    /// Whether it has a port on an address that other hosts can reach.
    pub listens_for_other_hosts: bool,
    /// Whether protected mode certainly turns other hosts away.
    pub turns_away_other_hosts: bool,
    /// Whether protected mode certainly does nothing, because the default user does not accept every password.
    pub ignores_protected_mode: bool,
}

impl Entrances {
    /// `None` for other kinds of servers, and if its ports or addresses are not known.
    pub fn new(config: &ServerConfig) -> Option<Self> {
        if config.kind != NodeKind::Server || config.assumed == Assumed::UnreadPartIsEmpty {
            return None;
        }
        let Listeners { plain_port, tls_port, .. } = Listeners::from_config(config)?;
        let addresses = bound_addresses(config)?;
        let has_port = plain_port.or(tls_port).is_some();
        let listens_on =
            |candidates: [&str; 3]| has_port && addresses.iter().any(|own| candidates.contains(own));
        let on_loopback = [listens_on(["127.0.0.1", "0.0.0.0", "*"]), listens_on(["::1", "::", "::*"])];
        let is_remote =
            |address: &&str| is_wildcard(address) || address_reachability(address) > Reachability::Host;

        let has_nopass = config.default_user_has_nopass();
        // Without a version, the build is unknown too: the official images have protected mode off. And before 7.0, a
        // `bind` line turns it off.
        let is_protection_known = config.assumed == Assumed::Nothing
            || (config.setting(PROTECTED_MODE).is_some() && config.setting(BIND).is_none());
        Some(Entrances {
            admits_local_users: plain_port.is_some() && on_loopback.contains(&true),
            on_loopback,
            listens_for_other_hosts: has_port && addresses.iter().any(is_remote),
            turns_away_other_hosts: is_protection_known
                && has_nopass == Some(true)
                && protected_mode_applies(config),
            ignores_protected_mode: has_nopass == Some(false),
        })
    }

    pub fn admits_other_hosts(self) -> bool {
        self.listens_for_other_hosts && !self.turns_away_other_hosts
    }
}

/// The entries of `bind`, without the dash that makes one optional.
fn bound_addresses(config: &ServerConfig) -> Option<Vec<&str>> {
    match config.setting(BIND).map(|bind| bind.value.known()) {
        Some(Some(Value::Addresses(list))) if !list.is_empty() => {
            list.iter().map(|entry| Some(str::from_utf8(entry).ok()?.trim_prefix('-'))).collect()
        }
        None | Some(Some(Value::Addresses(_))) => Some(vec!["*", "::*"]),
        Some(_) => None,
    }
}
