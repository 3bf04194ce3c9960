//! Tests of how addresses resolve to servers, and servers to replica sets.

use cachewright_diagnostic::{Span, Spanned};

use super::*;
use crate::NodeKind;

fn address(host: &str, port: u16) -> Spanned<Address> {
    Spanned::new(Address { host: host.to_owned(), port }, Span::default())
}

/// A server that is only known from a configuration file, with its `bind`, `port` and `replicaof` lines.
fn file(path: &str, bind: &str, port: u16, primary: Option<(&str, u16)>) -> Endpoint {
    let mut endpoint = Endpoint::new(Spanned::new(path.into(), Span::default()), NodeKind::Server, None);
    endpoint.bind = bind.split_whitespace().map(str::to_owned).collect();
    endpoint.ports = Some(vec![port]);
    endpoint.replicaof = primary.map(|(host, port)| address(host, port));
    endpoint
}

/// The servers of each replica set, as indexes into the resolver's endpoints. A known primary comes first.
fn servers(resolver: &Resolver) -> Vec<Vec<usize>> {
    resolver.sets().iter().map(|set| set.servers().collect()).collect()
}

#[test]
fn spellings_of_one_host_are_the_same() {
    assert!(
        same_host("MAIN.", "main") && same_host("::ffff:10.0.0.1", "10.0.0.1") && same_host("0::1", "::1")
    );
    assert!(!same_host("main", "main.shop") && !same_host("::1", "127.0.0.1"));
}

#[test]
fn loopback_does_not_lead_to_another_machine() {
    for (bind, expected) in [("10.0.0.1", Some(0)), ("", Some(0)), ("10.0.0.2", None)] {
        let primary = file("a.conf", "10.0.0.1 127.0.0.1", 6379, None);
        let client = file("b.conf", bind, 7000, None);
        assert_eq!(
            Resolver::new(vec![primary]).resolve(&client, &address("localhost", 6379)),
            expected,
            "{bind}"
        );
    }
}

#[test]
fn an_address_is_only_assumed_if_one_server_fits() {
    let mut files = vec![file("a.conf", "", 6379, None), file("b.conf", "", 6379, Some(("10.0.0.1", 6379)))];
    assert_eq!(servers(&Resolver::new(files.clone())), [[0], [1]]);
    assert_eq!(servers(&Resolver::new(files.clone()).with_assumptions()), [[0, 1]]);
    // Now both `a.conf` and `c.conf` could be at 10.0.0.1.
    files.push(file("c.conf", "", 6379, None));
    assert_eq!(servers(&Resolver::new(files).with_assumptions()), [[0], [2], [1]]);
}

#[test]
fn a_circle_of_replicas_is_one_set() {
    let replica = |port, primary| file("a.conf", "", port, Some(("127.0.0.1", primary)));
    // The servers on ports 2 and 3 replicate from each other. The first of them, index 1, counts as the primary.
    assert_eq!(servers(&Resolver::new(vec![replica(1, 3), replica(2, 3), replica(3, 2)])), [[1, 0, 2]]);
}

#[test]
fn an_address_of_a_running_server_depends_on_who_reports_it() {
    let at = |host, port| Endpoint::at(NodeKind::Server, host, vec![port]);
    let mut behind_nat = at("10.0.0.2", 7000);
    behind_nat.announced_hosts.push("nat".to_owned());
    behind_nat.announced_ports.push(6379);
    let resolver = Resolver::new(vec![
        at("10.0.0.1", 6379),
        behind_nat,
        at("10.0.0.2", 6379),
        at("127.0.0.1", 6379),
        at("127.0.0.2", 6379),
        // A stopped unit that had the port before.
        at("10.0.0.1", 6379),
    ]);
    // The client's own host, the host that it connects to on port 6379, and the index of the server that it reaches.
    for (client, host, expected) in [
        ("10.0.0.1", "127.0.0.1", Some(0)),
        ("10.0.0.9", "127.0.0.1", None),
        ("10.0.0.9", "10.0.0.1", Some(0)),
        ("10.0.0.9", "NAT", Some(1)),
        ("10.0.0.9", "10.0.0.2", Some(2)),
        ("127.0.0.2", "127.0.0.1", Some(3)),
        ("127.0.0.1", "localhost", Some(3)),
        ("127.0.0.2", "127.0.0.3", None),
    ] {
        assert_eq!(resolver.resolve(&at(client, 1), &address(host, 6379)), expected, "{host} from {client}");
    }
    let outside = |host| at(host, 1).seen_from_outside(Address::new("127.0.0.1", 2)).host;
    assert_eq!(["10.0.0.1", "127.0.0.2"].map(outside), ["10.0.0.1", "127.0.0.1"]);
}

#[test]
fn a_replica_on_loopback_is_not_taken_for_its_dead_primary() {
    let mut replica = file("127.0.0.3:6379", "127.0.0.3", 6379, None);
    replica.addresses = vec!["127.0.0.3".to_owned()];
    assert_eq!(Resolver::new(vec![replica.clone()]).resolve(&replica, &address("127.0.0.2", 6379)), None);
}

#[test]
fn replicas_of_a_dead_primary_on_loopback_are_one_set_if_they_share_a_host() {
    let replica = |host: &str, port, primary| {
        let mut replica = file("a", "", port, Some((primary, 6379)));
        replica.addresses = vec![host.to_owned()];
        replica
    };
    let local = vec![replica("127.0.0.1", 1, "127.0.0.1"), replica("127.0.0.1", 2, "localhost")];
    assert_eq!(servers(&Resolver::new(local)), [[0, 1]]);
    let remote = vec![
        replica("10.0.0.1", 1, "127.0.0.1"),
        replica("10.0.0.2", 2, "127.0.0.1"),
        replica("10.0.0.3", 3, "10.0.0.1"),
    ];
    assert_eq!(servers(&Resolver::new(remote)), [vec![0, 2], vec![1]]);
}
