//! `apply` finds data files, but cannot tell whether a primary or a replica wrote them. The command that it suggests
//! must work as printed.

use std::process::Command;

use cachewright_test_servers::servers::{Engine, Servers};
use cachewright_test_servers::tools::run_successfully;

use super::refusals::assert_refused;
use crate::support::cli::Run;
use crate::support::site::{Site, Spec, Topology};

/// The commands that a refused run offers for a host.
pub(super) fn printed_commands(run: &Run) -> Vec<String> {
    let lines: Vec<&str> = run.err.lines().collect();
    let offers = lines.windows(2).filter(|pair| pair[0].ends_with("run on the server's host:"));
    let mut commands = Vec::new();
    // The list of remaining steps repeats the commands, so skip duplicates.
    for command in offers.map(|pair| pair[1].trim().to_owned()) {
        if !commands.contains(&command) {
            commands.push(command);
        }
    }
    commands
}

fn paste(command: &str) {
    run_successfully(Command::new("sh").args(["-c", command]));
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_data_without_a_role_can_become_the_primary() {
    let spec = Spec::new(Servers::get(Engine::Redis, "7.2"), Topology::Replicated);
    let mut site = Site::local(Spec { persists: true, hosts: vec![1, 2], ..spec });
    let () = site.query("h1", "SET key value");
    site.wait_for_replicas();

    // The working files move to a directory of their own, and the roles with them.
    site.succeed(&["failover", "cache", "--yes"]);
    site.spec.extra = "data-dir-shared = true".to_owned();
    site.apply("downtime");
    assert_eq!((site.primaries(), site.key_count()), (vec!["h2".to_owned()], 1));

    // As if only the data files were restored from a backup.
    let working_file = site.info("h2", "config_file");
    assert!(working_file.ends_with("/cachewright-6379/redis.conf"), "{working_file}");
    site.crash("h2");
    std::fs::remove_file(working_file.replace("redis.conf", ".unsaved")).unwrap();
    std::fs::remove_file(working_file).unwrap();
    let refused = site.run(&["apply", "--yes"]);
    assert_refused(&refused, "it is unknown whether a primary or a replica wrote them");
    let [_, start_as_primary] = &printed_commands(&refused)[..] else { panic!("{}", refused.err) };
    paste(start_as_primary);
    assert_refused(&site.run(&["apply", "--yes"]), "add `--accept data-loss`");
    site.apply("data-loss");
    assert_eq!((site.primaries(), site.key_count()), (vec!["h2".to_owned()], 1));
}
