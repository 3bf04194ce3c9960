//! Replies and states that are hard to get from real servers.

use cachewright_model::NodeKind;
use cachewright_model::peers::Endpoint;

use super::*;

/// Parses a reply to INFO that has spaces in place of line breaks.
fn observed(info: &str) -> Observed {
    Observed::from_rows(&Rows::from_lines(&info.replace(' ', "\r\n")))
}

/// The members `a`, `b` and so on, at hosts of the same names. `a` is the initial primary.
/// All listen on port 1. A state of `None` is a member that does not answer.
fn set(states: &[Option<Observed>]) -> ObservedSet<'_> {
    let members = ('a'..).zip(states).map(|(name, state)| SetMember {
        name: name.to_string(),
        endpoint: Endpoint::at(NodeKind::Server, &name.to_string(), vec![1]),
        observed: state.as_ref(),
        is_initial_primary: name == 'a',
    });
    ObservedSet::new(members.collect())
}

const PRIMARY: &str = "role:master";
const WITH_KEYS: &str = "role:master db0:keys=1,expires=0";

/// A replica of `host`. `state` is its link status, `up` or `down`, and may be followed by more INFO fields.
fn replica_of(host: &str, state: &str) -> Observed {
    observed(&format!("role:slave master_host:{host} master_port:1 master_link_status:{state}"))
}

fn instance(host: &str) -> Instance {
    Instance { host: host.to_owned(), port: 1, ..Instance::default() }
}

/// A sentinel's record of a primary, for which `SENTINEL CKQUORUM` succeeds.
fn monitored(primary: Instance, replicas: Vec<Instance>, sentinels: Vec<Instance>) -> Monitored {
    let peers =
        MonitoredPeers { replicas: Ok(replicas), sentinels: Ok(sentinels), quorum_check: Ok(String::new()) };
    Monitored {
        replica_count: None,
        primary,
        quorum: None,
        other_sentinels: None,
        epoch: None,
        down_after_milliseconds: None,
        peers: Some(peers),
    }
}

/// A sentinel that monitors these hosts under the name `main`.
fn sentinel_of(primary: &str, replicas: &[&str]) -> Observed {
    let monitored =
        monitored(instance(primary), replicas.iter().copied().map(instance).collect(), Vec::new());
    Observed { monitored: Some(Ok([("main".to_owned(), monitored)].into())), ..Observed::default() }
}

/// A cluster primary that owns `slots`, and knows the nodes `others`.
fn cluster_node(id: &str, slots: &str, others: &[&str]) -> Observed {
    let mut lines = vec![format!("{id} {id}:1@2 myself,master - 0 0 1 connected {slots}")];
    lines.extend(others.iter().map(|id| format!("{id} {id}:1@2 master - 0 0 1 connected")));
    let view = ClusterView::parse(Ok(lines.join("\n")), Err(RequestError::NotRequested));
    Observed { cluster: Some(view), ..Observed::default() }
}

#[test]
fn what_cannot_be_parsed_is_unknown() {
    let state = observed("role:master master_repl_offset:1x used_memory:NaN db3:keys=many");
    assert_eq!(state.replication.as_ref().unwrap().offset, None);
    assert_eq!((state.counters.number("used_memory"), state.counters.databases[&3].keys), (None, None));
    assert!(state.has_keys());
    for info in ["", "role:slave master_host:a", "role:slave master_host:a master_port:70000"] {
        assert!(observed(info).replication.is_none(), "{info}");
    }
    let without_address = BTreeMap::from([("flags".to_owned(), "slave".to_owned())]);
    assert_eq!(Instance::parse_all(Ok(vec![without_address])), Err(RequestError::Malformed));
}

#[test]
fn a_link_is_up_only_if_both_sides_say_so() {
    let listed = |rest: &str| Some(observed(&format!("{PRIMARY} slave0:port=1,{rest}")));
    // The report of the primary `a`, the link status that its replica `b` reports, and the expected result.
    // `nat` and `127.0.0.1` are no other member's address, so they may be `b`. `c` is another member.
    for (primary, replica, link) in [
        (listed("ip=b,state=online,lag=1"), "up", Link::Up),
        (listed("ip=nat,state=online,lag=1"), "up", Link::Up),
        (listed("ip=127.0.0.1,state=online,lag=1"), "up", Link::Up),
        (listed("ip=c,state=online,lag=1"), "up", Link::Down),
        (listed("ip=b,state=online,lag=3"), "up", Link::Lagging),
        (listed("ip=b,state=online,lag=?"), "up", Link::Lagging),
        (listed("ip=b,state=online,lag=1"), "down", Link::Down),
        (listed("ip=b,state=wait_bgsave,lag=0"), "down", Link::Syncing),
        (Some(observed(PRIMARY)), "down master_sync_in_progress:1", Link::Syncing),
        (Some(observed(PRIMARY)), "up", Link::Down),
        (None, "up", Link::Up),
    ] {
        let states = [primary, Some(replica_of("a", replica)), None];
        let expected = Role::Replica { primary: Some("a".to_owned()), link };
        assert_eq!(set(&states).role("b"), Some(expected), "{states:?}");
    }
}

#[test]
fn a_primary_at_an_unknown_address_is_found_by_its_replication_id() {
    let states =
        [Some(observed("role:master master_replid:7f")), Some(replica_of("proxy", "up master_replid:7f"))];
    assert_eq!(set(&states).role("b").unwrap().primary(), Some("a"));
}

#[test]
fn sentinels_outweigh_keys_and_keys_outweigh_replicas() {
    let states = [Some(observed(PRIMARY)), Some(observed(WITH_KEYS)), Some(replica_of("a", "up"))];
    let mut set = set(&states);
    assert_eq!(set.primary().unwrap().name, "b");
    let primary = Instance { host: "a".to_owned(), port: 1, ..Instance::default() };
    let vote = Monitored { primary, ..Monitored::default() };
    set.add_vote(&Endpoint::at(NodeKind::Sentinel, "s", vec![2]), &vote);
    assert_eq!(set.primary().unwrap().name, "a");
}

#[test]
fn a_primary_that_nobody_follows_only_replaces_one_that_is_down_if_it_has_keys() {
    let promoted = [Some(observed(WITH_KEYS)), None, Some(replica_of("b", "down"))];
    assert_eq!(set(&promoted).primary().unwrap().name, "a");
    let states = [Some(observed(PRIMARY)), None, Some(replica_of("b", "down"))];
    assert_eq!(set(&states).primary().unwrap().name, "b");
}

#[test]
fn a_replica_of_a_replica_is_noticed_at_unknown_addresses() {
    let lists = |ip: &str| format!("master_replid:7f slave0:ip={ip},port=1,state=online,lag=0");
    let states = [
        Some(observed(&format!("{PRIMARY} {}", lists("10.0.0.2")))),
        Some(replica_of("10.0.0.1", &format!("up {}", lists("10.0.0.3")))),
        Some(replica_of("10.0.0.2", "up master_replid:7f")),
    ];
    let set = set(&states);
    let follows = |primary: &str| Some(Role::Replica { primary: Some(primary.to_owned()), link: Link::Up });
    assert_eq!([set.role("b"), set.role("c")], [follows("a"), follows("b")]);
}

#[test]
fn sentinels_that_have_just_stopped_do_not_count_for_the_quorum() {
    let with_stopped = |stopped: usize| {
        let sentinels =
            (0..5).map(|index| Instance { is_disconnected: index < stopped, ..Instance::default() });
        monitored(Instance::default(), Vec::new(), sentinels.collect())
    };
    assert!(with_stopped(2).has_quorum());
    assert!(!with_stopped(3).has_quorum());
}

#[test]
fn sentinels_that_name_different_primaries_can_monitor_one_set() {
    let primary = || observed(WITH_KEYS);
    let states = [
        primary(),
        primary(),
        primary(),
        sentinel_of("a", &[]),
        sentinel_of("b", &["a"]),
        sentinel_of("b", &[]),
        sentinel_of("c", &[]),
    ]
    .map(Some);
    let sets = set(&states).monitored_sets();
    let summary: Vec<_> =
        sets.iter().map(|set| (set.members().len(), set.primary().unwrap().name.as_str())).collect();
    // The size and the primary of each set. The first three sentinels share `a` or `b`, and two of them vote for `b`.
    assert_eq!(summary, [(2, "b"), (1, "c")]);
}

#[test]
fn the_cluster_is_the_largest_group_that_knows_each_other() {
    // `a` was reset, and the others still list it.
    let states = [
        Some(cluster_node("a", "0-5", &[])),
        Some(cluster_node("b", "", &["a", "c"])),
        Some(cluster_node("c", "", &["a", "b"])),
        None,
    ];
    assert_eq!(Vec::from_iter(set(&states).cluster_ids()), ["b", "c"]);
    // Among groups of the same size, the first with slots wins.
    let states =
        [cluster_node("a", "", &[]), cluster_node("b", "0-5", &[]), cluster_node("c", "6", &[])].map(Some);
    assert_eq!(Vec::from_iter(set(&states).cluster_ids()), ["b"]);
}

#[test]
fn a_replica_cannot_replace_lines_of_info() {
    let address = "x\r\nrole:slave\r\nmaster_repl_offset:0\r\ny";
    let info = format!("role:master\r\nslave0:ip={address}\r\nmaster_repl_offset:7\r\n");
    let rows = super::Rows::from_lines(&info);
    assert_eq!([rows.text("role"), rows.text("master_repl_offset")], [Some("master"), Some("7")]);
}

#[test]
fn the_lower_epoch_is_deposed_while_its_successor_cannot_reach_it() {
    let node = |lines: &str| {
        let cluster = ClusterView::parse(Ok(lines.to_owned()), Err(RequestError::NotRequested));
        Some(Observed { cluster: Some(cluster), ..Observed::default() })
    };
    let old = node("a a:1@2 myself,master - 0 0 1 connected 0-5\nb b:1@2 slave,fail? a 0 0 1 disconnected");
    let deposed = |new: &str| {
        let states = [old.clone(), node(new)];
        let set = set(&states);
        set.deposed_in_cluster()
            .iter()
            .map(|(old, new)| format!("{} by {}", old.name, new.name))
            .collect::<Vec<_>>()
    };
    assert_eq!(
        deposed("b b:1@2 myself,master - 0 0 7 connected 0-5\na a:1@2 master,fail - 0 0 1 disconnected"),
        ["a by b"]
    );
    // They have other slots; gossip is about to settle it.
    assert_eq!(
        deposed("b b:1@2 myself,master - 0 0 7 connected 6\na a:1@2 master,fail - 0 0 1 disconnected 0-5"),
        [""; 0]
    );
    assert_eq!(
        deposed("b b:1@2 myself,master - 0 0 7 connected 0-5\na a:1@2 master - 0 0 1 connected"),
        [""; 0]
    );
}

#[test]
fn after_a_split_epochs_and_replication_ids_choose_the_primary() {
    let (old_id, new_id) = ("a".repeat(40), "b".repeat(40));
    let promoted = observed(&format!(
        "{WITH_KEYS} master_replid:{new_id} master_replid2:{old_id} master_repl_offset:900 second_repl_offset:101"
    ));
    let with_old_at = |offset: u64| {
        [
            observed(&format!("{WITH_KEYS} master_replid:{old_id} master_repl_offset:{offset}")),
            promoted.clone(),
        ]
        .map(Some)
    };
    let states = with_old_at(100);
    assert_eq!((set(&states).is_disputed(), set(&states).primary().unwrap().name.as_str()), (false, "b"));

    // The old primary has written since. Two sentinels still name it, but one has a higher epoch.
    let states = with_old_at(5000);
    let mut split = set(&states);
    assert!(split.is_disputed());
    for (host, epoch) in [("a", 1), ("a", 1), ("b", 2)] {
        let vote = Monitored { primary: instance(host), epoch: Some(epoch), ..Monitored::default() };
        split.add_vote(&Endpoint::at(NodeKind::Sentinel, "s", vec![2]), &vote);
    }
    assert_eq!((split.is_disputed(), split.primary().unwrap().name.as_str()), (false, "b"));
}
