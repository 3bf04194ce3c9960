//! Other units that want a node's port, and data files of unknown origin.

use super::*;
use crate::jobs::takeover::Rival;

fn new_node(name: &str) -> Member {
    let mut member = Member { status: Status::Stopped, is_new: true, data: Data::default(), ..primary(name) };
    member.work.needs_install = true;
    member
}

#[test]
fn an_old_unit_that_was_enabled_again_is_disabled_without_a_risk() {
    let mut group = replicated();
    group.members[0].work.rivals.push(Rival::Enabled("old.service".to_owned()));
    assert_eq!(outline(&group), ["retire a"]);
    group.members[0].is_selected = false;
    assert_eq!(steps(&group), []);
}

#[test]
fn the_server_of_a_package_is_stopped_between_the_installation_and_the_start() {
    let mut group = replicated();
    group.members[2] = new_node("c");
    group.members[2].work.rivals.push(Rival::OnLoopback("old.service".to_owned()));
    assert_eq!(outline(&group), ["install c", "retire c !takeover !unchecked", "start c"]);
}

#[test]
fn a_primary_keeps_the_name_of_its_old_replica_until_the_new_one_has_the_data() {
    let mut group = replicated();
    group.members[0].work.needs_install = true;
    group.members[1] = new_node("b");
    group.members[2].is_declared = false;
    assert_eq!(outline(&group), ["install b", "start b", "install a", "remove c !removal"]);
    assert_eq!(steps(&group)[2].requires, [Condition::Synchronized]);
}

#[test]
fn unknown_data_may_only_become_the_primary_if_there_is_none() {
    let mut group = replicated();
    let files = DataFiles {
        user: Some("redis".to_owned()),
        dir: "/srv/my data".to_owned(),
        names: vec!["c.rdb".to_owned()],
        working_file: "cachewright-6379/redis.conf".to_owned(),
    };
    let data = Data { has_keys: true, lacks_role: true, files, ..Data::default() };
    group.members[2] = Member { is_new: false, data, ..new_node("c") };
    let commands = |group: &Group| match first_operation(group) {
        Operation::Manual(blocker) => blocker.commands().into_iter().map(|(_, command)| command).collect(),
        _ => Vec::new(),
    };
    let set_aside = r#"sudo -u redis sh -c 'cd '\''/srv/my data'\'' && old=$(mktemp -d old.XXXXXX) && mv -- c.rdb "$old"'"#;
    assert_eq!(commands(&group), [set_aside]);
    group.members[0].status = Status::Stopped;
    assert_eq!(commands(&group).len(), 2);
    assert!(steps(&group)[0].is_avoided_by_failover, "`b` may have newer keys");

    for neighbor in ["nodes-7001.conf", "other.rdb"] {
        group.members[2].data.files.names = vec!["c.rdb".to_owned(), neighbor.to_owned()];
        let blocker = Blocker::UndeclaredSharing("/srv/my data".to_owned());
        assert_eq!(first_operation(&group), Operation::Manual(blocker));
    }
}
