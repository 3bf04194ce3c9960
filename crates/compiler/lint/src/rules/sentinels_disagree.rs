//! Detects sentinels of one primary whose `monitor` lines differ.
//!
//! Only existing sentinels can differ, because each has its own file. A [`Peer`] is such a sentinel or a server. A
//! `Voting` link leads from one sentinel (its `client`) to another (its `server`) that monitors the same primary.
//!
//! Names and quorums are compared along these links. A sentinel with another address monitors another primary and so
//! has no such link. It is compared with the sentinels whose names only differ in a number.

use cachewright_diagnostic::{Diagnostic, Spanned};
use cachewright_model::links::{Link, LinkKind};
use cachewright_model::peers::{Address, Peer, Peers};

use crate::{Context, checks, rule};

rule!("sentinels-disagree", group: Topology, level: Warning, enabled: ByDefault, needs: Addresses);
checks!(Fleet(check));

const HELP: &str = "give all sentinels the same `sentinel monitor` line";

fn check(cx: &Context<'_>) {
    let links = cx.fleet.links_where(|kind| matches!(kind, LinkKind::Voting { .. }));
    // Each chunk has the links from one `monitor` line to all other sentinels.
    for to_others in links.chunk_by(|a, b| a.span == b.span) {
        // Report a sentinel that differs from more than half of the others. If there are only two, each differs from
        // the other, and only the one that is declared later is reported.
        let mut differences: Vec<Diagnostic> =
            to_others.iter().filter_map(|link| compare(cx, link)).collect();
        let is_first_of_two =
            matches!(to_others, [link] if link.client.declaration().span < link.server.declaration().span);
        if differences.len() * 2 > to_others.len() && !is_first_of_two {
            cx.report(differences.swap_remove(0));
        }
    }
    for peer in cx.fleet.peers.iter() {
        cx.report_all(
            peer.endpoint
                .monitored
                .iter()
                .filter_map(|(name, address)| check_address(cx, cx.fleet.peers, peer, name, address)),
        );
    }
}

/// Reports two sentinels that have different names or quorums for their primary.
fn compare(cx: &Context<'_>, link: &Link<'_>) -> Option<Diagnostic> {
    let LinkKind::Voting { own, other } = link.kind else { return None };
    let (subject, note) = if own.master_name != other.master_name {
        ("names for one primary", "only sentinels that use the same name find each other and vote together")
    } else if own.quorum.value != other.quorum.value {
        ("quorums", "the lowest one decides when a failover starts")
    } else {
        return None;
    };
    let title = format!("{} and {} have different {subject}", link.client, link.server);
    let related = link.server.peer()?.endpoint.monitored.get(&other.master_name)?.span;
    Some(cx.finding(link.span, title).related(related, "the other sentinel").help(HELP).note(note))
}

/// Reports the one sentinel of a numbered series, such as `sentinel1` to `sentinel3`, that monitors another server than
/// all the rest. `name` and `address` are from its `monitor` line.
fn check_address(
    cx: &Context<'_>,
    peers: &Peers,
    peer: &Peer,
    name: &str,
    address: &Spanned<Address>,
) -> Option<Diagnostic> {
    let siblings = peers.iter().filter(|other| other.name != peer.name && other.is_sibling_of(peer));
    let others: Vec<_> = siblings.filter_map(|other| other.endpoint.monitored.get(name)).collect();
    // `wrong-primary` reports loopback in a container.
    if address.is_loopback()
        && !peer.has_own_network()
        && let Some(remote) = others.iter().find(|other| !other.is_loopback())
    {
        let title = format!("`{}` sends the clients of `{name}` to a loopback address", peer.name.value);
        let diagnostic =
            cx.finding(address.span, title).related(remote.span, "another sentinel uses this address");
        return Some(
            diagnostic
                .help("monitor the address that the other hosts use")
                .note("clients and replicas on other hosts then connect to themselves"),
        );
    }
    // It takes at least two other sentinels that agree to show which address is the usual one.
    let [usual, _, ..] = others.as_slice() else { return None };
    if usual.value == address.value || others.iter().any(|other| other.value != usual.value) {
        return None;
    }
    let is_ip = |address: &Address| !address.is_loopback() && address.ip().is_some();
    // Two addresses may lead to the same server, so compare the servers of the input that they resolve to.
    let is_another_server = match (peers.resolve(peer, address), peers.resolve(peer, usual)) {
        // If the other server is a replica, `wrong-primary` reports it.
        (Some((index, server)), Some((usual_index, _))) => {
            index != usual_index && server.replicaof().is_none()
        }
        // Otherwise, only two IP addresses can be compared. If a known server is on that host, only the port is wrong,
        // which `wrong-primary` reports too.
        _ => is_ip(address) && is_ip(usual) && peers.on_host(peer, address).next().is_none(),
    };
    if !is_another_server {
        return None;
    }
    let title =
        format!("`{}` looks for `{name}` at another address than the other sentinels", peer.name.value);
    Some(cx.finding(address.span, title).related(usual.span, "the others use this address").help(HELP))
}
