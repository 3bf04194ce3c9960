//! The risks that a setting has by itself, but that the other settings of a server rule out.

use cachewright_model::ServerConfig;
use cachewright_model::access::Entrances;
use cachewright_servers::names::{BIND, PROTECTED_MODE, UNIXSOCKET, UNIXSOCKETGROUP, UNIXSOCKETPERM};

use crate::Risk;

/// Whether a change of the setting `name` cannot have this risk. Settings change one at a time, so what rules a risk out
/// must hold before and after the whole edit.
pub(crate) fn rules_out([old, new]: [&ServerConfig; 2], name: &str, risk: Risk) -> bool {
    if ![BIND, PROTECTED_MODE, UNIXSOCKET, UNIXSOCKETGROUP, UNIXSOCKETPERM].contains(&name) {
        return false;
    }
    let (Some(old), Some(new)) = (Entrances::new(old), Entrances::new(new)) else { return false };
    let both = |holds: fn(Entrances) -> bool| holds(old) && holds(new);
    match (name, risk) {
        (BIND, Risk::Exposure) => both(|side| side.turns_away_other_hosts),
        (BIND, Risk::Lockout) => {
            let keeps_loopback = old.on_loopback.iter().zip(new.on_loopback).all(|(old, new)| !old || new);
            old.turns_away_other_hosts && keeps_loopback
        }
        (PROTECTED_MODE, _) => {
            both(|side| side.ignores_protected_mode) || both(|side| !side.listens_for_other_hosts)
        }
        // Whoever can use a socket could have used the port.
        (_, Risk::Exposure) => old.admits_local_users,
        _ => false,
    }
}
