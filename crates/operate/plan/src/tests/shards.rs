//! Forming a cluster, and changing its nodes.
//!
//! The helpers in `tests.rs` build the clusters. `two_shards` gives the slots below 8192 to its first node, and the
//! others to the second. `with_replica` takes the names of the replica and of its primary. `outline` has a line for
//! each step: the operation, the nodes, and each risk after a `!`.

use std::assert_matches;

use super::*;

fn state(member: &mut Member) -> &mut ClusterState {
    member.cluster.as_mut().unwrap()
}

fn shards(group: &mut Group) -> &mut Vec<DeclaredShard> {
    let GroupKind::Cluster(shards) = &mut group.kind else { panic!("not a cluster") };
    shards
}

/// Adds an empty node that knows only itself to the first shard.
fn with_outsider(mut group: Group) -> Group {
    let view = Arc::new([("x".to_owned(), PeerView::default())].into());
    let cluster = Some(ClusterState { id: "x".to_owned(), view, ..ClusterState::default() });
    group.members.push(Member { cluster, data: Data::default(), ..primary("x") });
    shards(&mut group)[0].members.push("x".to_owned());
    group
}

#[test]
fn a_new_node_joins_and_becomes_a_replica() {
    let mut group = with_outsider(two_shards(["a", "b"]));
    assert_eq!(outline(&group), ["meet x", "replicate x"]);
    // Roles and slots concern all nodes.
    group.members[0].is_selected = false;
    assert_eq!(outline(&group), ["meet x"]);
}

#[test]
fn a_node_that_the_cluster_has_forgotten_gets_a_new_id() {
    let mut group = with_outsider(two_shards(["a", "b"]));
    let known = (*state(&mut group.members[0]).view).clone();
    Arc::make_mut(&mut state(&mut group.members[2]).view).extend(known);
    group.members[2].role = follows("b");
    assert_eq!(outline(&group), ["reset-node x", "meet x", "replicate x"]);
}

#[test]
fn a_node_with_keys_or_peers_of_its_own_does_not_join() {
    let faults: [fn(&mut Member); 2] = [
        |member| member.data.has_keys = true,
        |member| _ = Arc::make_mut(&mut state(member).view).insert("other".to_owned(), PeerView::default()),
    ];
    for fault in faults {
        let mut group = with_outsider(two_shards(["a", "b"]));
        fault(&mut group.members[2]);
        assert_eq!(first_operation(&group), Operation::Manual(Blocker::ForeignCluster));
    }
}

#[test]
fn the_slots_of_a_node_that_is_down_are_not_given_away() {
    let mut group = two_shards(["a", "b"]);
    group.members[1].is_selected = false;
    group.members[1].status = Status::Stopped;
    assert_eq!(first_operation(&group), Operation::Manual(Blocker::ShardDown));
    let replicated = with_replica(group.clone(), "c", "b");
    assert_eq!(first_operation(&replicated), Operation::Manual(Blocker::SlotsOnStoppedNode));
    let mut replaced = group.clone();
    replaced.members[1].is_declared = false;
    assert_eq!(outline(&replaced), ["forget b !data-loss"]);
    group.members[1].status = Status::Unresponsive("timeout".to_owned());
    assert_eq!(outline(&group), ["wait b"]);
}

#[test]
fn a_slot_without_an_owner_only_counts_as_lost_once_all_nodes_agree() {
    let mut group = two_shards(["a", "b"]);
    state(&mut group.members[0]).slots = slots(1..8192);
    Arc::make_mut(&mut state(&mut group.members[0]).view).get_mut("a").unwrap().slots = slots(1..8192);
    assert_eq!(outline(&group), ["wait a"]);
}

#[test]
fn a_primary_that_leaves_hands_over_to_a_host_without_one() {
    let mut group = with_replica(with_replica(two_shards(["a", "b"]), "c", "a"), "d", "a");
    // `c` shares its host with the primary `b`, while `d` has a host of its own.
    for (member, host) in group.members.iter_mut().zip(["1", "2", "2", "3"]) {
        member.host = host.to_owned();
    }
    group.members[0].is_declared = false;
    let GroupKind::Cluster(shards) = &mut group.kind else { unreachable!() };
    shards[0].members.remove(0);
    assert_eq!(outline(&group)[0], "switch-over d");
}

#[test]
fn a_shard_restarts_without_a_risk_and_keeps_its_primary() {
    let mut group = needing_restart(with_replica(two_shards(["a", "b"]), "c", "a"));
    group.members[1].work.restart.clear();
    assert_eq!(outline(&group)[..4], ["restart c", "switch-over c", "restart a", "switch-over a"]);
}

#[test]
fn a_shard_that_leaves_gives_away_its_slots_and_its_replica_is_forgotten_first() {
    let mut group = with_replica(two_shards(["a", "b"]), "c", "b");
    shards(&mut group).pop();
    shards(&mut group)[0].slots = slots(0..SLOT_COUNT);
    group.members[1..].iter_mut().for_each(|member| member.is_declared = false);
    assert_eq!(
        outline(&group),
        ["move-slots a", "remove b !removal", "remove c !removal", "forget c", "forget b"]
    );
    // Without ssh they keep running, so leaving the cluster is the risk.
    let without_ssh = lines(&plan(&[group], &Goal::WithoutHosts));
    assert_eq!(without_ssh, ["move-slots a", "forget c !removal", "forget b !removal"]);
}

#[test]
fn a_replica_that_gets_a_shard_of_its_own_is_detached() {
    let mut group = with_replica(two_shards(["a", "b"]), "c", "a");
    let own = DeclaredShard { members: vec!["c".to_owned()], slots: slots(0..100), has_pinned_slots: true };
    shards(&mut group)[0] = DeclaredShard { members: vec!["a".to_owned()], slots: slots(100..8192), ..own };
    shards(&mut group).push(own);
    assert_eq!(outline(&group), ["detach c", "meet c", "move-slots c"]);
}

#[test]
fn a_cluster_is_only_healthy_if_its_nodes_agree() {
    type Fault = fn(&mut ClusterState);
    let faults: [(Fault, Problem); 4] = [
        (
            |b| Arc::make_mut(&mut b.view).get_mut("a").unwrap().is_reachable = false,
            Problem::Unreachable("a".to_owned()),
        ),
        (
            |b| Arc::make_mut(&mut b.view).get_mut("a").unwrap().slots = Slots::default(),
            Problem::Disagrees("a".to_owned()),
        ),
        (|b| Arc::make_mut(&mut b.view).get_mut("b").unwrap().epoch = 1, Problem::EpochCollision),
        (|b| b.is_ok = false, Problem::ClusterDown),
    ];
    for (fault, problem) in faults {
        let mut group = two_shards(["a", "b"]);
        fault(state(&mut group.members[1]));
        assert_eq!(group.check(group.health(), &[]).unwrap_err().problem, problem);
    }
}

/// `a`, `b` and `c` on a host each, with their replicas `x`, `y` and `z` on the next one.
fn on_three_hosts() -> Group {
    let ranges = [("a", 0..100), ("b", 100..200), ("c", 200..SLOT_COUNT)];
    let mut group = cluster(&ranges.map(|(name, range)| (name, slots(range.clone()), slots(range))));
    for (name, of) in [("x", "a"), ("y", "b"), ("z", "c")] {
        group = with_replica(group, name, of);
    }
    for (member, host) in group.members.iter_mut().zip(["1", "2", "3", "2", "3", "1"]) {
        member.host = host.to_owned();
    }
    group
}

#[test]
fn gathered_primaries_are_announced_and_only_spread_if_nodes_leave() {
    let mut groups = [on_three_hosts()];
    let vacate = plan(&groups, &Goal::Vacate { host: "1".to_owned() });
    assert_matches!(vacate[0].remarks[..], [Remark::SinglePointOfFailure { .. }]);
    crate::simulate::simulate(&mut groups, 0, &vacate[0]);
    let [group] = groups;
    assert_eq!(steps(&group), []);

    let mut group = with_replica(group, "old", "b");
    shards(&mut group)[1].members.pop();
    group.members[6].is_declared = false;
    assert_eq!(outline(&group), ["switch-over a", "remove old !removal", "forget old"]);
}
