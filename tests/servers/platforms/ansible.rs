//! Runs `examples/ansible` with Debian's ansible-core, on a host with Debian's Redis and its unit.

use cachewright_test_servers::files::repo_path;

use crate::support::hosts::TestHosts;
use crate::support::team::Team;

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults"]
fn the_playbook_installs_plain_files_for_debians_unit_as_root() {
    let hosts = TestHosts::with_debian_packages(1);
    let host = &hosts.hosts[0];
    let address = &host.address;
    let example = |name| std::fs::read_to_string(repo_path("examples/ansible").join(name)).unwrap();
    let spec = example("cachewright.toml").replace(r#"10.0.1.21", "10.0.2.21"#, address);
    assert!(spec.contains(&format!("hosts = [\"{address}\"]")), "{spec}");
    let team = Team::empty();
    team.write("cachewright.toml", &spec);
    let conf = format!("out/cache/{address}/redis.conf");
    host.write(
        &format!("/root/{conf}"),
        &team.run(&format!("cachewright render -o out 2>/dev/null; cat {conf}"), 0),
    );
    host.write("/root/playbook.yml", &example("playbook.yml"));

    let play =
        format!("LC_ALL=C.UTF-8 ansible-playbook -c local -i {address}, /root/playbook.yml </dev/null");
    assert!(!host.try_run(&play).status.success(), "it ran without the password");
    assert_eq!(host.run("redis-cli PING"), "PONG", "the failed run has changed the server");
    let password = "CACHE_PASSWORD=Zk3v9Qw7Lr2Xp8Tn";
    assert!(host.run(&format!("{password} {play}")).contains("changed=2"));
    assert!(host.run(&format!("{password} {play}")).contains("changed=0"));

    assert!(host.run("redis-cli PING || :").contains("NOAUTH"));
    team.run(&format!("{password} cachewright drift"), 0);
    host.run(&format!("{password}; REDISCLI_AUTH=$CACHE_PASSWORD redis-cli CONFIG SET timeout 77"));
    assert!(team.run(&format!("{password} cachewright drift"), 1).contains("timeout  77"));
}
