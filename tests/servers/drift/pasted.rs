//! Pastes each kind of command that `drift` and `analyze` print into a shell that has no password and no redis-cli.
//!
//! `Team::run` takes a shell script and the exit code that it must have. `drift` exits with 1 if it finds a
//! difference, and with 0 if not.

use cachewright_test_servers::servers::{Engine, Servers};
use serde_json::Value;

use crate::support::cli::run_in;
use crate::support::team::Team;

/// The production spec of `examples/team`, running on this machine.
struct Rehearsal {
    team: Team,
    /// The commands that `up` has printed, to connect to the primary and to a sentinel.
    primary: String,
    sentinel: String,
}

impl Rehearsal {
    fn start() -> Self {
        let team = Team::new();
        let started = team.run("cachewright up prod.toml", 0);
        let client = |port: &str| {
            let line = started.lines().find(|line| line.contains("redis-cli") && line.contains(port));
            line.unwrap_or_else(|| panic!("{started}")).trim().to_owned()
        };
        Rehearsal { primary: client("-p 6379"), sentinel: client("-p 26379"), team }
    }

    /// Runs the commands, and fails if a server answers one with an error.
    #[track_caller]
    fn paste(&self, script: &str) {
        let printed = self.team.run(script, 0);
        let is_refused = ["ERR", "NOAUTH", "NOPERM", "WRONGPASS"].iter().any(|code| printed.contains(code));
        assert!(!is_refused, "{script}\n{printed}");
    }

    /// The lines of a report that run `program`.
    #[track_caller]
    fn printed_commands(&self, report_command: &str, program: &str) -> String {
        let report = self.team.run(&format!("{report_command} || true"), 0);
        let lines: Vec<&str> = report
            .lines()
            .filter(|line| line.contains(program))
            .map(|line| line.trim_start().trim_start_matches("fix: "))
            .collect();
        assert!(!lines.is_empty(), "{report}");
        lines.join("\n")
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn each_kind_of_printed_command_runs_as_printed() {
    let rehearsal = Rehearsal::start();
    let Rehearsal { team, primary, sentinel } = &rehearsal;
    let drift = "cachewright drift prod.toml --local";

    // A setting, a user's rules, a password, an unknown user, and a sentinel's option.
    for change in [
        format!("{primary} CONFIG SET timeout 60"),
        format!("{primary} ACL SETUSER web +flushall"),
        format!("{primary} ACL SETUSER web resetpass '>other'"),
        format!("{primary} ACL SETUSER intruder on nopass +get"),
        format!("{sentinel} SENTINEL SET sessions parallel-syncs 3"),
    ] {
        rehearsal.paste(&change);
        team.run(drift, 1);
        // The commands that list clients end in `grep`, which may find none.
        rehearsal.paste(&format!("set +e\n{}\ntrue", rehearsal.printed_commands(drift, "redis-cli")));
        team.run(drift, 0);
    }

    // A fix of `analyze`.
    let analyze = "cachewright analyze prod.toml --local";
    rehearsal.paste(&format!("{primary} ACL SETUSER sentinel -slaveof"));
    rehearsal.paste(&rehearsal.printed_commands(analyze, "redis-cli"));
    team.run(drift, 0);

    // A password that only the secrets file has. `--via` makes the local primary pass for the real one.
    let report: Value =
        serde_json::from_str(&team.run(&format!("{drift} --format json 2>/dev/null"), 0)).unwrap();
    let mut nodes = report["nodes"].as_array().unwrap().iter();
    let address =
        &nodes.find(|node| node["deployment"] == "sessions" && node["node"] == "a").unwrap()["address"];
    // Without `--local`, the printed command calls plain `redis-cli`, so add its directory to `PATH`. Then collect
    // the passwords that `up` has generated in one secrets file.
    let client = primary.split(' ').find(|word| word.ends_with("/redis-cli")).unwrap();
    let environment = format!("export CACHEWRIGHT_SECRETS=~/secrets PATH=$(dirname {client}):$PATH");
    team.run(
        "umask 77; cd ~/.local/state/cachewright/shop/secrets; for name in *; do echo $name=$(cat $name); done >~/secrets",
        0,
    );
    rehearsal.paste(&format!("{primary} CONFIG SET timeout 60"));
    let remote =
        format!("{environment}; cachewright drift prod.toml sessions/a --via 10.0.1.11:6379={address}");
    rehearsal.paste(&format!("{environment}\n{}", rehearsal.printed_commands(&remote, "CONFIG SET timeout")));
    team.run(drift, 0);

    // A restart.
    team.run("echo 'config.tcp-backlog = 100' >>prod.toml", 0);
    let apply = rehearsal.printed_commands(drift, "cachewright apply");
    team.run(&format!("{apply} --yes; {drift}"), 0);

    // A command of cachewright reaches the servers in the same way as the run that has printed it.
    team.run("echo 'config.databases = 4' >>prod.toml", 0);
    let apply = rehearsal.printed_commands(&remote, "cachewright apply");
    let expected =
        format!("cachewright apply prod.toml sessions '--via=10.0.1.11:6379={}'", address.as_str().unwrap());
    assert!(apply.lines().all(|line| line == expected), "{apply}");

    assert!(team.run("cachewright graph prod.toml --local", 0).contains("replica"));
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn no_command_is_printed_without_the_secret_that_it_needs() {
    let lines = "masterauth first\nuser a on >first ~a +get\nuser b on >first ~b +get\nuser c on >first >second ~c +get\n";
    let server = Servers::get(Engine::Redis, "7.4").launch().line(lines).start();
    for line in
        ["CONFIG SET masterauth other", "ACL SETUSER a nopass", "ACL DELUSER b", "ACL SETUSER c <second"]
    {
        server.command(&line.split(' ').collect::<Vec<_>>());
    }
    std::fs::write(server.dir().join("wanted.conf"), lines).unwrap();
    let out = run_in(
        server.dir(),
        &["drift", "wanted.conf", &format!("--url={}", server.socket_addr()), "--format=json"],
    )
    .out;
    assert_eq!(out.matches("because it needs a secret").count(), 4, "{out}");
}
