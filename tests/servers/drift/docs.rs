//! Checks the commands and permissions in docs/drift.md.

use cachewright::change::{ChangeClass, DriftSource, Subject};
use cachewright::live::{ErrorKind, Request};

use crate::support::port::Port;
use crate::support::servers::Servers;

/// The lines of a block in docs/drift.md.
fn block(name: &str) -> Vec<String> {
    let path = crate::support::files::repo_path("docs/drift.md");
    let page = std::fs::read_to_string(path).unwrap();
    let (_, rest) = page.split_once(&format!("<!-- {name} -->\n```text\n")).unwrap();
    let (lines, _) = rest.split_once("```\n").unwrap();
    lines.lines().map(str::to_owned).collect()
}

/// One question of each kind. With a new kind, this does not compile.
fn questions() -> Vec<Request> {
    let name = || "NAME".to_owned();
    let all = vec![
        Request::Info,
        Request::Settings,
        Request::Setting("NAME"),
        Request::Users,
        Request::ClusterNodes,
        Request::ClusterInfo,
        Request::Masters,
        Request::ReplicasOf(name()),
        Request::SentinelsOf(name()),
        Request::Quorum(name()),
        Request::SentinelSettings,
    ];
    for one in &all {
        match one {
            Request::Info
            | Request::Settings
            | Request::Setting(_)
            | Request::Users
            | Request::ClusterNodes
            | Request::ClusterInfo
            | Request::Masters
            | Request::ReplicasOf(_)
            | Request::SentinelsOf(_)
            | Request::Quorum(_)
            | Request::SentinelSettings => {}
            Request::Statistics | Request::HelloSubscribers => {
                panic!("only `analyze` and `import` ask {one:?}")
            }
        }
    }
    all
}

#[test]
fn the_page_lists_every_command_that_is_sent() {
    let sent: Vec<String> = questions().iter().map(|question| question.args().join(" ")).collect();
    assert_eq!(block("commands"), sent);
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_permissions_on_the_page_are_sufficient_and_necessary() {
    let rules = block("rights").join(" ");
    let rules: Vec<&str> = rules.split_whitespace().collect();
    for server in Servers::redis_and_valkey() {
        let running = server.launch().port(Port::reserve_for_cluster()).line("cluster-enabled yes").start();
        let mut set = vec!["ACL", "SETUSER", "watcher", "reset", "on", "nopass"];
        set.extend(&rules);
        running.command(&set);
        let mut connection = running.connect().unwrap();
        redis::cmd("AUTH").arg("watcher").arg("x").query::<()>(&mut connection).unwrap();
        for question in questions() {
            let words = question.args();
            // Servers do not know these.
            if words[0] == "SENTINEL" {
                continue;
            }
            let words: Vec<&str> = words.iter().map(AsRef::as_ref).collect();
            let reply = redis::cmd(words[0]).arg(&words[1..]).query::<redis::Value>(&mut connection);
            assert!(reply.is_ok(), "{server}: {}: {reply:?}", words.join(" "));
        }
        // None of them changes a server.
        for words in [
            &["CONFIG", "SET", "hz", "20"][..],
            &["ACL", "SETUSER", "x"],
            &["SET", "a", "b"],
            &["CLUSTER", "RESET"],
        ] {
            let reply = redis::cmd(words[0]).arg(&words[1..]).query::<redis::Value>(&mut connection);
            let error = reply.unwrap_err();
            assert_eq!(error.code(), Some("NOPERM"), "{server}: {words:?}: {error}");
        }
    }
}

#[test]
fn the_page_lists_every_class_and_kind() {
    let path = crate::support::files::repo_path("docs/drift.md");
    let page = std::fs::read_to_string(path).unwrap();
    let classes = ChangeClass::ALL.iter().map(|class| class.name());
    let errors = [
        ErrorKind::Unreachable,
        ErrorKind::Timeout,
        ErrorKind::WrongPassword,
        ErrorKind::Occupied,
        ErrorKind::Forbidden,
        ErrorKind::UnknownServer,
        ErrorKind::Unsupported,
    ];
    let name = String::new;
    let subjects = [
        Subject::Version,
        Subject::State,
        Subject::Role,
        Subject::Cluster,
        Subject::Slots(name()),
        Subject::UnknownNode(name()),
        Subject::Certificate,
        Subject::Files,
        Subject::Watch(name()),
        Subject::Setting(name()),
        Subject::User(name()),
    ];
    let standings = [
        DriftSource::NotRolledOut,
        DriftSource::Pending,
        DriftSource::Rewritten,
        DriftSource::PendingOrRewritten,
        DriftSource::RunningOnly,
    ];
    let standings = standings.iter().map(|standing| standing.name());
    let kinds = errors.iter().map(|kind| kind.name()).chain(subjects.iter().map(Subject::kind));
    for word in classes.chain(kinds).chain(standings) {
        assert!(page.contains(&format!("`{word}`")), "{word}");
    }
}
