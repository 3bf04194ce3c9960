//! Checks the goals of placement on all small clusters and on random larger ones.
//!
//! A (failure) *domain* is a machine or a zone. A placement is *separated* if no replica is in its primary's domain.
//! Calls such as `place_without_pins(3, 1)` give the number of shards, and the replicas of each.

use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::Span;
use cachewright_servers::catalog::{Build, Engine, Modules, Target, VersionRange};
use proptest::prelude::*;

use super::*;
use crate::placement::report::pins_table;
use crate::spec::{HostSpec, NameMap, PinSpec, Spec};
use crate::testing::decode_spec;
use crate::{Deployment, Host, Node, NodeId, NodeKind, Shard, ShardId, Topology};

/// The hosts `h0`, `h1` and so on. `names`, `addresses` and `zones` are indexed by host.
#[derive(Debug, Clone)]
struct TestHosts {
    names: Vec<String>,
    addresses: Vec<String>,
    zones: Vec<Option<String>>,
    /// The cluster's `hosts` list, as host indexes. A host may be listed several times.
    list: Vec<usize>,
}

impl TestHosts {
    /// Each host is `(machine, zone)`. Hosts with the same machine number share an address, and zone 0 means none.
    fn new(hosts: &[(usize, usize)], list: Vec<usize>) -> Self {
        TestHosts {
            names: (0..hosts.len()).map(|host| format!("h{host}")).collect(),
            addresses: hosts.iter().map(|(machine, _)| format!("10.0.0.{machine}")).collect(),
            zones: hosts.iter().map(|(_, zone)| (*zone > 0).then(|| format!("z{zone}"))).collect(),
            list,
        }
    }

    fn hosts(&self) -> Vec<PlacementHost<'_>> {
        self.list
            .iter()
            .map(|&host| PlacementHost {
                port: None,
                id: HostId(host),
                name: &self.names[host],
                address: &self.addresses[host],
                zone: self.zones[host].as_deref(),
            })
            .collect()
    }

    fn place(&self, shards: u16, replicas: u16, pins: &NameMap<PinSpec>) -> Placement {
        place(&PlacementRequest { hosts: &self.hosts(), shards, replicas, base_port: 7000, pins })
    }

    fn place_without_pins(&self, shards: u16, replicas: u16) -> Placement {
        self.place(shards, replicas, &NameMap::default())
    }

    fn machine(&self, host: HostId) -> String {
        self.addresses[host.0].clone()
    }

    /// The first zone that a listed host on the same machine declares. Without one, the machine is its own zone.
    fn zone(&self, host: HostId) -> String {
        let hosts = (0..self.names.len()).filter(|&other| self.list.contains(&other));
        let mut declared = self
            .list
            .iter()
            .copied()
            .chain(hosts)
            .filter(|&other| self.addresses[other] == self.addresses[host.0]);
        declared.find_map(|other| self.zones[other].clone()).unwrap_or_else(|| self.machine(host))
    }

    /// The number of replicas in the same failure domain as their primary.
    fn colocated_pairs(&self, placement: &Placement, domain: impl Fn(&Self, HostId) -> String) -> usize {
        let mut pairs = 0;
        for shard in &placement.shards {
            let domains: Vec<String> =
                shard.nodes.iter().map(|&node| domain(self, placement.nodes[node].host)).collect();
            pairs += domains[1..].iter().filter(|replica| **replica == domains[0]).count();
        }
        pairs
    }

    fn entries_per_domain(&self, domain: impl Fn(&Self, HostId) -> String) -> Vec<usize> {
        let mut counts = BTreeMap::new();
        for &host in &self.list {
            *counts.entry(domain(self, HostId(host))).or_insert(0) += 1;
        }
        counts.into_values().collect()
    }
}

/// Brute force: whether any assignment keeps all replicas out of their primary's failure domain. `remaining` has the
/// number of unassigned nodes in each domain.
fn is_separable(remaining: &mut [usize], shards: usize, replicas: usize) -> bool {
    /// Tries every way to give the current shard its `unassigned` replicas, and then goes on with the other shards. It
    /// only uses the domains from `from` on, so that it does not try one choice in several orders.
    fn replicate(
        remaining: &mut [usize],
        primary_domain: usize,
        from: usize,
        unassigned: usize,
        shards: usize,
        replicas: usize,
    ) -> bool {
        if unassigned == 0 {
            return is_separable(remaining, shards - 1, replicas);
        }
        (from..remaining.len()).any(|domain| {
            if domain == primary_domain || remaining[domain] == 0 {
                return false;
            }
            remaining[domain] -= 1;
            let found = replicate(remaining, primary_domain, domain, unassigned - 1, shards, replicas);
            remaining[domain] += 1;
            found
        })
    }
    if shards == 0 {
        return true;
    }
    (0..remaining.len()).any(|domain| {
        if remaining[domain] == 0 {
            return false;
        }
        remaining[domain] -= 1;
        let found = replicate(remaining, domain, 0, replicas, shards, replicas);
        remaining[domain] += 1;
        found
    })
}

/// Asserts that every shard has all of its nodes, and that no two nodes share a name, or a port on one machine.
fn assert_valid(fleet: &TestHosts, placement: &Placement, shards: u16, replicas: u16) {
    let size = usize::from(replicas) + 1;
    assert_eq!(placement.nodes.len(), usize::from(shards) * size);
    assert!(placement.shards.iter().all(|shard| shard.nodes.len() == size));
    let endpoints: BTreeSet<_> =
        placement.nodes.iter().map(|node| (fleet.machine(node.host), node.port)).collect();
    let names: BTreeSet<_> = placement.nodes.iter().map(|node| &node.name).collect();
    assert_eq!(endpoints.len(), placement.nodes.len(), "{placement:?}");
    assert_eq!(names.len(), placement.nodes.len(), "{placement:?}");
}

/// Asserts that replicas are kept off their primary's machine and zone whenever possible, for a host list with exactly
/// one entry for each node.
fn assert_separated_if_possible(fleet: &TestHosts, shards: u16, replicas: u16) {
    let placement = fleet.place_without_pins(shards, replicas);
    assert_valid(fleet, &placement, shards, replicas);
    for host in 0..fleet.names.len() {
        let listed = fleet.list.iter().filter(|&&other| other == host).count();
        assert_eq!(placement.nodes.iter().filter(|n| n.host.0 == host).count(), listed, "{fleet:?}");
    }
    for domain in [TestHosts::machine, TestHosts::zone] {
        let mut counts = fleet.entries_per_domain(domain);
        let possible = is_separable(&mut counts, shards.into(), replicas.into());
        let pairs = fleet.colocated_pairs(&placement, domain);
        assert!(!possible || pairs == 0, "{pairs} pairs: {fleet:?} {shards}×{replicas} {placement:?}");
    }
}

/// All ways to split `nodes` into `parts` numbers of at most `max`, in descending order.
fn partitions(nodes: usize, parts: usize, max: usize) -> Vec<Vec<usize>> {
    if parts == 0 {
        return if nodes == 0 { vec![vec![]] } else { vec![] };
    }
    let mut all = Vec::new();
    for first in (0..=max.min(nodes)).rev() {
        for others in partitions(nodes - first, parts - 1, first) {
            all.push([vec![first], others].concat());
        }
    }
    all
}

#[test]
fn every_small_list_is_separated_if_possible() {
    let mut cases = 0;
    for (shards, replicas) in
        [(1, 1), (2, 1), (3, 1), (4, 1), (1, 2), (2, 2), (3, 2), (1, 3), (2, 3), (3, 3), (2, 5)]
    {
        let nodes = usize::from(shards * (replicas + 1));
        for counts in partitions(nodes, 4, nodes) {
            let list: Vec<usize> =
                counts.iter().enumerate().flat_map(|(host, &n)| std::iter::repeat_n(host, n)).collect();
            // The zone of each of the four hosts; 0 means none.
            for zones in [
                [0, 0, 0, 0],
                [1, 1, 2, 2],
                [1, 2, 2, 2],
                [1, 1, 1, 2],
                [1, 2, 3, 3],
                [1, 1, 1, 1],
                [1, 2, 1, 2],
            ] {
                let hosts: Vec<_> = zones.into_iter().enumerate().collect();
                assert_separated_if_possible(&TestHosts::new(&hosts, list.clone()), shards, replicas);
                cases += 1;
            }
        }
    }
    assert!(cases > 1000, "{cases}");
}

/// How many more of these nodes the fullest failure domain has than the emptiest.
fn imbalance<'n>(
    fleet: &TestHosts,
    nodes: impl Iterator<Item = &'n PlacedNode>,
    domain: fn(&TestHosts, HostId) -> String,
) -> usize {
    let mut counts = BTreeMap::new();
    for host in 0..fleet.names.len() {
        counts.insert(domain(fleet, HostId(host)), 0);
    }
    for node in nodes {
        *counts.entry(domain(fleet, node.host)).or_insert(0) += 1;
    }
    counts.values().max().unwrap() - counts.values().min().unwrap()
}

/// Up to `max` hosts on random machines and zones. The list has each of them once, and then random repetitions.
fn arbitrary_hosts(max: usize) -> impl Strategy<Value = TestHosts> {
    (
        proptest::collection::vec((0..max, 0..4usize), 1..=max),
        proptest::collection::vec(any::<prop::sample::Index>(), 1..12),
    )
        .prop_map(|(hosts, list)| {
            let mut all: Vec<usize> = (0..hosts.len()).collect();
            all.extend(list.iter().map(|index| index.index(hosts.len())));
            TestHosts::new(&hosts, all)
        })
}

proptest! {
    #[test]
    fn exact_lists_are_separated_if_possible(
        hosts in proptest::collection::vec((0..6usize, 0..4usize), 1..7),
        shards in 1..5u16, replicas in 0..4u16,
        picks in proptest::collection::vec(any::<prop::sample::Index>(), 16),
    ) {
        let nodes = usize::from(shards * (replicas + 1));
        let list = picks[..nodes.min(16)].iter().map(|pick| pick.index(hosts.len())).collect();
        assert_separated_if_possible(&TestHosts::new(&hosts, list), shards, replicas);
    }

    #[test]
    fn lists_without_one_entry_per_node_are_always_separated(fleet in arbitrary_hosts(6), shards in 1..8u16, replicas in 1..6u16) {
        let placement = fleet.place_without_pins(shards, replicas);
        assert_valid(&fleet, &placement, shards, replicas);
        if fleet.list.len() != placement.nodes.len() {
            for domain in [TestHosts::machine, TestHosts::zone] {
                let several = fleet.entries_per_domain(domain).len() > 1;
                prop_assert!(!several || fleet.colocated_pairs(&placement, domain) == 0, "{placement:?}");
            }
        }
    }

    #[test]
    fn uniform_clusters_are_balanced(zones in 1..5usize, hosts_per_zone in 1..5usize, rounds in 1..4usize, replicas in 1..4u16) {
        let hosts: Vec<_> = (0..zones * hosts_per_zone).map(|host| (host, 1 + host / hosts_per_zone)).collect();
        let size = usize::from(replicas) + 1;
        let shards = u16::try_from(zones * hosts_per_zone * rounds).unwrap();
        // Skip shards so large that separating their replicas needs an uneven split.
        if size > zones * hosts_per_zone || (size > zones && size > 2 && zones > 1) {
            return Ok(());
        }
        let fleet = TestHosts::new(&hosts, (0..hosts.len()).collect());
        let placement = fleet.place_without_pins(shards, replicas);
        prop_assert!(imbalance(&fleet, placement.nodes.iter(), TestHosts::machine) <= 1);
        let primaries = placement.nodes.iter().filter(|node| node.role == PinRole::Primary);
        prop_assert!(imbalance(&fleet, primaries, TestHosts::zone) <= 1, "{placement:?}");
    }

    #[test]
    fn pins_stay_and_the_other_nodes_are_separated(
        fleet in arbitrary_hosts(5), shards in 1..6u16, replicas in 1..4u16, added_shards in 0..3u16,
        kept in proptest::collection::vec(any::<bool>(), 24),
    ) {
        let first = fleet.place_without_pins(shards, replicas);
        let text: String = first.nodes.iter().zip(&kept).filter(|(_, keep)| **keep).map(|(node, _)| pin_line(&fleet, node)).collect();
        let spec = spec(&format!("[redis.c.pins]\n{text}"));
        let second = fleet.place(shards + added_shards, replicas, pins(&spec));
        assert_valid(&fleet, &second, shards + added_shards, replicas);
        for (node, _) in first.nodes.iter().zip(&kept).filter(|(_, keep)| **keep) {
            let same = second.nodes.iter().find(|other| other.name == node.name).unwrap();
            prop_assert_eq!((same.host, same.port, same.shard, same.role), (node.host, node.port, node.shard, node.role));
        }
        // Separation is only guaranteed if the list does not fix each host's number of nodes, the pins come from a
        // separated placement, and there are enough machines for a whole shard.
        let is_unconstrained = fleet.list.len() != second.nodes.len() && fleet.colocated_pairs(&first, TestHosts::machine) == 0;
        if is_unconstrained && fleet.entries_per_domain(TestHosts::machine).len() > usize::from(replicas) {
            prop_assert_eq!(fleet.colocated_pairs(&second, TestHosts::machine), 0, "{:?}", second);
        }
    }

    #[test]
    fn a_single_missing_pin_is_restored(fleet in arbitrary_hosts(5), shards in 1..5u16, replicas in 1..3u16, lost in any::<prop::sample::Index>()) {
        let first = fleet.place_without_pins(shards, replicas);
        let lost = lost.index(first.nodes.len());
        let text: String =
            first.nodes.iter().enumerate().filter(|(index, _)| *index != lost).map(|(_, node)| pin_line(&fleet, node)).collect();
        let spec = spec(&format!("[redis.c.pins]\n{text}"));
        let second = fleet.place(shards, replicas, pins(&spec));
        for domain in [TestHosts::machine, TestHosts::zone] {
            prop_assert!(fleet.colocated_pairs(&second, domain) <= fleet.colocated_pairs(&first, domain));
        }
    }
}

fn pin_line(fleet: &TestHosts, node: &PlacedNode) -> String {
    let PlacedNode { name, port, shard, .. } = node;
    let host = &fleet.names[node.host.0];
    let role = node.role.name();
    format!("{name} = {{ host = \"{host}\", port = {port}, shard = {shard}, role = \"{role}\" }}\n")
}

fn spec(text: &str) -> Spec {
    let head = "format = 1\nname = \"x\"\n[redis.c]\nversion = \"7.2\"\ntopology = \"cluster\"\n";
    decode_spec(&format!("{head}{text}")).0
}

fn pins(spec: &Spec) -> &NameMap<PinSpec> {
    &spec.redis.get("c").unwrap().value.pins
}

fn describe(fleet: &TestHosts, placement: &Placement) -> Vec<String> {
    let show = |node: &PlacedNode| format!("{} {} {}", node.shard, node.role.name(), node.name);
    assert!(fleet.list.len() < 20);
    placement.nodes.iter().map(show).collect()
}

#[test]
fn three_hosts_three_shards() {
    let fleet = TestHosts::new(&[(0, 1), (1, 2), (2, 3)], vec![0, 1, 2]);
    assert_eq!(
        describe(&fleet, &fleet.place_without_pins(3, 1)),
        [
            "1 primary h0-7000",
            "1 replica h1-7001",
            "2 primary h1-7000",
            "2 replica h2-7001",
            "3 primary h2-7000",
            "3 replica h0-7001",
        ]
    );
}

#[test]
fn primaries_use_every_zone_even_if_the_first_has_room() {
    let hosts: Vec<_> = (0..9).map(|host| (host, 1 + host / 3)).collect();
    let fleet = TestHosts::new(&hosts, (0..9).collect());
    let placement = fleet.place_without_pins(3, 1);
    let zones: BTreeSet<_> =
        placement.shards.iter().map(|shard| fleet.zone(placement.nodes[shard.nodes[0]].host)).collect();
    assert_eq!(zones.len(), 3);
}

#[test]
fn a_cluster_on_one_machine_is_not_reported() {
    let fleet = TestHosts::new(&[(0, 0)], vec![0]);
    let placement = fleet.place_without_pins(3, 1);
    // Each shard has a replica on its primary's machine, but none of these problems becomes a diagnostic.
    assert_eq!(placement.problems.len(), 3);
    let span = Span::default();
    assert!(placement.problems.iter().all(|problem| problem.diagnostic("c", span, &[]).is_none()));
    let ports: Vec<_> = placement.nodes.iter().map(|node| node.port).collect();
    assert_eq!(ports, [7000, 7003, 7001, 7004, 7002, 7005]);
}

#[test]
fn unavoidable_colocation_is_reported() {
    let fleet = TestHosts::new(&[(0, 0), (1, 0)], vec![0, 0, 0, 1]);
    let problems = fleet.place_without_pins(2, 1).problems;
    assert_matches!(problems.as_slice(), [PlacementProblem::SharedMachine { only_machine: false, .. }]);
}

#[test]
fn hosts_on_one_machine_share_its_ports() {
    let fleet = TestHosts::new(&[(0, 0), (0, 0), (1, 0)], vec![0, 1, 2, 2]);
    let placement = fleet.place_without_pins(2, 1);
    assert_valid(&fleet, &placement, 2, 1);
    assert_eq!(placement.problems, []);
}

#[test]
fn a_thousand_nodes_can_be_placed() {
    let hosts: Vec<_> = (0..200).map(|host| (host, 1 + host % 5)).collect();
    for list in [(0..200).collect(), (0..1000).map(|index| index % 200).collect::<Vec<_>>()] {
        let fleet = TestHosts::new(&hosts, list);
        let placement = fleet.place_without_pins(500, 1);
        assert_eq!(placement.problems, []);
        let rows: String = placement.nodes.iter().skip(100).map(|node| pin_line(&fleet, node)).collect();
        let spec = spec(&format!("[redis.c.pins]\n{rows}"));
        let again = fleet.place(500, 1, pins(&spec));
        assert_eq!(fleet.colocated_pairs(&again, TestHosts::machine), 0);
    }
}

#[test]
fn running_out_of_ports_is_reported() {
    let fleet = TestHosts::new(&[(0, 0), (1, 0)], vec![0, 1]);
    // Each of the two hosts needs three ports, but only 55534 and 55535 are left.
    let hosts = fleet.hosts();
    let pins = NameMap::default();
    let placement =
        place(&PlacementRequest { hosts: &hosts, shards: 3, replicas: 1, base_port: 55_534, pins: &pins });
    assert_eq!(
        placement.problems.iter().filter(|p| matches!(p, PlacementProblem::NoPortsLeft { .. })).count(),
        2
    );
}

#[test]
fn each_bad_pin_is_one_problem() {
    let fleet = TestHosts::new(&[(0, 0), (1, 0), (2, 0)], vec![0, 1, 2]);
    let good = "a = { host = \"h0\", port = 7000, shard = 1, role = \"primary\", slots = \"0-5\" }\n";
    let cases = [
        ("b = { host = \"h9\", port = 7000, shard = 2, role = \"primary\" }", "not a host of the deployment"),
        (
            "b = { host = \"h0\", port = 7000, shard = 2, role = \"primary\" }",
            "the same machine and the same port, 7000",
        ),
        (
            "b = { host = \"h1\", port = 7000, shard = 4, role = \"primary\" }",
            "pinned to shard 4, but `shards` is only 3",
        ),
        (
            "b = { host = \"h1\", port = 7000, shard = 1, role = \"primary\" }",
            "both pinned as primary of shard 1",
        ),
        (
            "b = { host = \"h1\", port = 7000, shard = 1, role = \"replica\" }\n\
             c = { host = \"h2\", port = 7000, shard = 1, role = \"replica\" }",
            "one replica too many",
        ),
        (
            "b = { host = \"h1\", port = 7000, shard = 1, role = \"replica\", slots = \"7\" }",
            "cannot have slots",
        ),
        ("b = { host = \"h1\", port = 7000, shard = 2, role = \"primary\", slots = \"x\" }", "are invalid"),
        (
            "b = { host = \"h1\", port = 7000, shard = 2, role = \"primary\", slots = \"4-9\" }",
            "both have the slots 4-5",
        ),
        (
            "b = { host = \"h0\", port = 7001, shard = 1, role = \"replica\" }",
            "pinned to the machine of its primary `a`",
        ),
    ];
    for (bad, expected) in cases {
        let spec = spec(&format!("[redis.c.pins]\n{good}{bad}\n"));
        let problems = fleet.place(3, 1, pins(&spec)).problems;
        assert_eq!(problems.len(), 1, "{bad}: {problems:?}");
        let title = problems[0].diagnostic("c", Span::default(), &["h0", "h1", "h2"]).unwrap().title;
        assert!(title.contains(expected), "{title}");
    }
}

/// Places `shards` shards without replicas on three hosts. The first three shards have these pinned slots.
fn place_with_slots(slots: [&str; 3], shards: u16) -> Placement {
    let fleet = TestHosts::new(&[(0, 0), (1, 0), (2, 0)], vec![0, 1, 2]);
    let mut rows = Vec::new();
    for (index, slots) in slots.iter().enumerate() {
        let shard = index + 1;
        rows.push(format!(
            "n{index} = {{ host = \"h{index}\", port = 7000, shard = {shard}, role = \"primary\", slots = \"{slots}\" }}\n"
        ));
    }
    let spec = spec(&format!("[redis.c.pins]\n{}", rows.concat()));
    fleet.place(shards, 0, pins(&spec))
}

#[test]
fn all_slots_must_be_assigned() {
    let gap = place_with_slots(["0-5000", "5461-10922", "10923-16383"], 3);
    assert_matches!(&gap.problems[..], [PlacementProblem::UnassignedSlots { slots, .. }] if slots.to_string() == "5001-5460");
    // A fourth shard gets the remaining slots; no other slots move.
    let grown = place_with_slots(["0-5000", "5461-10922", "10923-16383"], 4);
    assert_eq!((grown.problems.len(), grown.shards[3].slots.to_string()), (0, "5001-5460".into()));
    let full = place_with_slots(["0-5460", "5461-10922", "10923-16383"], 4);
    assert_matches!(&full.problems[..], [PlacementProblem::ShardWithoutSlots { shard: 4, .. }]);
}

/// A deployment as lowering creates it from a placement, with only the parts that pins need.
fn deployment(fleet: &TestHosts, placement: &Placement, spec: &Spec) -> (Vec<Host>, Deployment) {
    let record = spec.redis.get("c").unwrap();
    let span = record.span;
    let hosts = fleet.names.iter().zip(&fleet.addresses).map(|(name, address)| Host {
        platform: crate::spec::Platform::default(),
        name: Spanned::new(name.clone(), span),
        address: Spanned::new(address.clone(), span),
        spec: HostSpec {
            groups: None,
            address: None,
            zone: None,
            memory: None,
            cpus: None,
            sysctl: None,
            transparent_hugepage: None,
            swap: None,
        },
    });
    let build =
        Build { tls: false, defrag: false, systemd: false, compression: false, modules: Modules::NONE };
    let target = Target::new(Engine::Redis, VersionRange::minor(7, 2), build);
    let nodes = placement.nodes.iter().map(|node| Node {
        id: NodeId(node.name.clone()),
        host: node.host,
        span,
        port: node.port,
        config: crate::ServerConfig::new(NodeKind::Server, target),
        runtime: None,
    });
    let shards = placement.shards.iter().map(|shard| Shard {
        id: ShardId(shard.number),
        primary: shard.nodes[0],
        replicas: shard.nodes[1..].to_vec(),
        slots: shard.slots.clone(),
        has_pinned_slots: shard.has_pinned_slots,
    });
    let set = crate::ServerSet {
        topology: Topology::Cluster { shards: shards.collect() },
        nodes: nodes.collect(),
        ..crate::ServerSet::new(NodeKind::Server, Spanned::new("c".to_owned(), span), target, span)
    };
    (hosts.collect(), Deployment::new(set, record.value.clone()))
}

proptest! {
    #[test]
    fn written_pins_give_the_same_placement(fleet in arbitrary_hosts(6), shards in 1..9u16, replicas in 0..4u16) {
        let first = fleet.place_without_pins(shards, replicas);
        let (hosts, cluster) = deployment(&fleet, &first, &spec(""));
        let text = pins_table(&hosts, &cluster);
        prop_assert_eq!(text.lines().count(), first.nodes.len() + 1);
        let read = spec(&text);
        let second = fleet.place(shards, replicas, pins(&read));
        let summary = |placement: &Placement| {
            let node = |n: &PlacedNode| (n.shard, n.role == PinRole::Replica, n.name.clone(), n.host, n.port);
            let mut nodes: Vec<_> = placement.nodes.iter().map(node).collect();
            nodes.sort();
            let slots: Vec<_> = placement.shards.iter().map(|shard| shard.slots.to_string()).collect();
            (nodes, slots)
        };
        prop_assert_eq!(summary(&first), summary(&second));
        let (hosts, cluster) = deployment(&fleet, &second, &read);
        prop_assert_eq!(pins_table(&hosts, &cluster), text);
    }
}
