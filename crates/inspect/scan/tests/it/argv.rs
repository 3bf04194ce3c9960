//! A server treats its arguments like the lines that we derive from them: it rejects both, or gets the same settings.

use std::assert_matches;

use cachewright_scan::Stack;
use cachewright_test_servers::launch::Launch;
use cachewright_test_servers::servers::{Engine, Server, Servers, Version, in_parallel};

const QUOTED: &[&str] = &["--dbfilename", "a \"b\""];
const COMMAND_LINES: [&[&str]; 12] = [
    &["--hz 20", "--dbfilename", "a b"],
    QUOTED,
    &["--save 60", "1"],
    &["--save", "60 1"],
    &["--save", "60", "1", "--save", ""],
    &["--save", "60", "1", "--save"],
    &["--save", "60", "1", "--save", "--hz", "20"],
    &["--dbfilename", "--hz"],
    &["--dbfilename", "--hz", "20"],
    &["--dbfilename"],
    &["--hz", "20", "a.conf"],
    &["--hz=20"],
];

fn derived_lines(server: &Server, args: &[&str]) -> String {
    let image = if server.engine == Engine::Valkey { "valkey/valkey" } else { "redis" };
    let compose = format!("services:\n  kv: {{image: '{image}:{}', command: {args:?}}}", server.minor());
    String::from_utf8_lossy(Stack::from_memory(&[("compose.yaml", &compose)]).servers[0].text()).into_owned()
}

/// `None` if the server does not start.
fn settings(launch: Launch<'_>) -> Option<[String; 3]> {
    let config = launch.try_start().ok()?.config_get_all();
    Some(["hz", "dbfilename", "save"].map(|name| config[name].clone()))
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn arguments_have_the_effect_of_their_lines() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let outcomes = COMMAND_LINES.map(|args| {
            let real = settings(args.iter().copied().fold(server.launch(), Launch::arg));
            (args, real, settings(server.launch().line(derived_lines(server, args))))
        });
        assert!(outcomes[0].1.is_some(), "{server} does not start");
        let mut differences: Vec<_> = outcomes.iter().filter(|(_, real, derived)| real != derived).collect();
        // These do not escape quotes, and refuse to start (valkey-io/valkey#2036). We read what the user meant.
        if server.engine == Engine::Valkey && (Version(8, 1, 0)..Version(8, 1, 2)).contains(&server.version) {
            assert_matches!(differences.remove(0), (args, None, Some(_)) if *args == QUOTED, "{server}");
        }
        assert!(differences.is_empty(), "{server}: {differences:?}");
    });
}
