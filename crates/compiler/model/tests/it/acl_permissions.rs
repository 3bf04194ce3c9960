//! The permissions that we compute from rules match `ACL DRYRUN` on real servers (7.0 and later), for every command and
//! subcommand, and rules in many orders.

use std::collections::BTreeMap;

use cachewright_model::users::evaluate_rules;
use cachewright_servers::catalog;
use cachewright_servers::catalog::acl;
use cachewright_servers::text::acl::read_rules;
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Server, Servers};

const RULES: &[&str] = &[
    "+@all",
    "-@all +get",
    "+@read +@write",
    "+@read +@write -@dangerous",
    "-@dangerous +@read +@write",
    "+info -@dangerous",
    "-@dangerous +info",
    "+config -@dangerous",
    "+client -@dangerous +client|list",
    "+@slow",
    "+@all -@slow",
    "+@admin -@dangerous +acl|whoami",
    "+config|get +config -config|set",
    "+@all -config +config|get",
    "+@all -@admin -@scripting +script|kill",
    "+@connection +@pubsub -@fast",
    "+@fast -@read +@keyspace",
    "-flushall +@write",
    "+@all -cluster|reset -debug",
    "+@transaction +memory -memory|usage +object|freq",
];

/// Commands that are always allowed, even without a login (`CMD_NO_AUTH`).
const NO_AUTH_COMMANDS: [&str; 4] = ["auth", "hello", "quit", "reset"];

/// Maps each command or subcommand to an invocation with a valid number of arguments.
type Calls = BTreeMap<&'static str, Vec<String>>;

/// The reply of `ACL DRYRUN` for each call as `user`, in its `Debug` form.
fn dry_run(instance: &RunningServer, user: &str, calls: &[&Vec<String>]) -> Vec<String> {
    let mut pipe = redis::pipe();
    for call in calls {
        pipe.cmd("ACL").arg("DRYRUN").arg(user).arg(call);
    }
    pipe.ignore_errors();
    let replies: Vec<redis::Value> = pipe.query(&mut instance.connect().unwrap()).unwrap();
    replies.into_iter().map(|reply| format!("{reply:?}")).collect()
}

/// Finds a valid number of arguments for each command by trial.
fn calls(instance: &RunningServer, engine: catalog::Engine, version: catalog::Version) -> Calls {
    instance.command(&["ACL", "SETUSER", "all", "on", "nopass", "~*", "&*", "+@all"]);
    let mut calls = Calls::new();
    for command in acl::commands(engine) {
        let has_subcommands = acl::subcommands(engine, command.name, version).next().is_some();
        if command.at(version).is_none() || has_subcommands || NO_AUTH_COMMANDS.contains(&command.name) {
            continue;
        }
        let candidates: Vec<Vec<String>> = (0..8)
            .map(|arguments| {
                let words = command.name.split('|').map(str::to_owned);
                words.chain((0..arguments).map(|_| "1".to_owned())).collect()
            })
            .collect();
        let replies = dry_run(instance, "all", &candidates.iter().collect::<Vec<_>>());
        let first_valid = replies.iter().position(|reply| reply.to_lowercase().contains("ok"));
        calls.extend(first_valid.map(|index| (command.name, candidates[index].clone())));
    }
    calls
}

/// Gives a user each list of [`RULES`] in turn, and compares the server's answer for every command with ours.
fn check(server: &Server) {
    let engine = server.catalog_engine();
    let version: catalog::Version = server.version.to_string().parse().unwrap();
    if version < catalog::Version::new(7, 0, 0) {
        return;
    }
    let instance = server.launch().start();
    let calls = calls(&instance, engine, version);
    assert!(calls.len() > 300, "{server}: {} commands can be called", calls.len());
    let list: Vec<&Vec<String>> = calls.values().collect();
    for rules in RULES {
        let mut setuser_command = vec!["ACL", "SETUSER", "u", "reset", "on", "nopass", "~*", "&*"];
        setuser_command.extend(rules.split(' '));
        instance.command(&setuser_command);
        let read = read_rules(rules).without_spans();
        let channels_open = false;
        let ours = evaluate_rules(&read, engine, version, channels_open);
        for (name, reply) in calls.keys().zip(dry_run(&instance, "u", &list)) {
            let (command, sub) =
                name.split_once('|').map_or((*name, None), |(command, sub)| (command, Some(sub)));
            let allowed = !reply.contains("no permissions to run");
            assert_eq!(ours.allows(command, sub), allowed, "{server}: {rules}: {name}: {reply}");
        }
    }
    eprintln!("{server}: {} commands under {} lists of rules", calls.len(), RULES.len());
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn computed_permissions_match_those_of_servers() {
    for server in Servers::redis_and_valkey() {
        check(server);
    }
}
