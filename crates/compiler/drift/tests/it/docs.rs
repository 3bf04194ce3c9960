//! Checks the commands, permissions and names in the manual.

use cachewright_change::{ChangeClass, Subject};
use cachewright_live::{ErrorKind, Request};
use cachewright_test_servers::port::Port;
use cachewright_test_servers::servers::Servers;

/// The lines of a marked block in docs/drift.md or docs/basics.md.
fn documented_lines(name: &str) -> Vec<String> {
    let page = [include_str!("../../../../../docs/drift.md"), include_str!("../../../../../docs/basics.md")]
        .concat();
    let (_, rest) = page.split_once(&format!("<!-- {name} -->\n```text\n")).unwrap();
    let (lines, _) = rest.split_once("```\n").unwrap();
    lines.lines().map(str::to_owned).collect()
}

/// One of each request that drift sends. The exhaustive match forces an update when a variant is added.
fn requests() -> Vec<Request> {
    let name = || "NAME".to_owned();
    let all = vec![
        Request::Info,
        Request::ConfigGetAll,
        Request::ConfigGet("NAME"),
        Request::AclList,
        Request::ClusterNodes,
        Request::ClusterInfo,
        Request::SentinelMasters,
        Request::ReplicasOf(name()),
        Request::SentinelsOf(name()),
        Request::CheckQuorum(name()),
        Request::SentinelConfigGetAll,
    ];
    for request in &all {
        match request {
            Request::Info
            | Request::ConfigGetAll
            | Request::ConfigGet(_)
            | Request::AclList
            | Request::ClusterNodes
            | Request::ClusterInfo
            | Request::SentinelMasters
            | Request::ReplicasOf(_)
            | Request::SentinelsOf(_)
            | Request::CheckQuorum(_)
            | Request::SentinelConfigGetAll => {}
            Request::ModuleList => panic!("only a server with modules gets this, and it may refuse"),
            Request::GetStatus(_) | Request::SizeOfStatus(_) => {
                panic!("only a primary with backups gets this, if it allows it")
            }
            Request::CommandInfo(_) => {
                panic!("only a server with renamed commands gets this, if it allows it")
            }
            Request::InfoAll | Request::HelloSubscribers | Request::ClientList | Request::Subscribers => {
                panic!("only `analyze` and `import` ask {request:?}")
            }
        }
    }
    all
}

/// Sends every request except those for sentinels, and stops at the first error.
fn send_server_requests(connection: &mut redis::Connection) -> redis::RedisResult<()> {
    for request in requests() {
        let words = request.args();
        let words: Vec<&str> = words.iter().map(AsRef::as_ref).collect();
        if words[0] != "SENTINEL" {
            redis::cmd(words[0]).arg(&words[1..]).query::<redis::Value>(connection)?;
        }
    }
    Ok(())
}

#[test]
fn the_page_lists_every_command_that_is_sent() {
    let sent: Vec<String> = requests().iter().map(|request| request.args().join(" ")).collect();
    assert_eq!(documented_lines("commands"), sent);
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_permissions_on_the_page_are_sufficient_and_necessary() {
    let rules = documented_lines("rights").join(" ");
    let rules: Vec<&str> = rules.split_whitespace().collect();
    for server in Servers::redis_and_valkey() {
        let instance = server.launch().port(Port::reserve_for_cluster()).line("cluster-enabled yes").start();
        let log_in_with = |rules: &[&str]| {
            instance.command(&[&["ACL", "SETUSER", "watcher", "reset", "on", "nopass"], rules].concat());
            let mut connection = instance.connect().unwrap();
            redis::cmd("AUTH").arg("watcher").arg("x").query::<()>(&mut connection).unwrap();
            connection
        };
        // Necessary: without any one rule, some request is refused.
        for omitted in &rules {
            let others: Vec<&str> = rules.iter().copied().filter(|rule| rule != omitted).collect();
            let error = send_server_requests(&mut log_in_with(&others)).err();
            let code = error.as_ref().and_then(redis::RedisError::code);
            assert_eq!(code, Some("NOPERM"), "{server}: without {omitted}: {error:?}");
        }
        // Sufficient: with all rules, every request succeeds.
        let mut connection = log_in_with(&rules);
        send_server_requests(&mut connection).unwrap_or_else(|error| panic!("{server}: {error}"));
        // The documented permissions do not allow commands that modify a server.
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
    let path = cachewright_test_servers::files::repo_path("docs/json.md");
    let page = std::fs::read_to_string(path).unwrap();
    let classes = ChangeClass::ALL.iter().map(|class| class.name());
    let errors = [
        ErrorKind::Unreachable,
        ErrorKind::Timeout,
        ErrorKind::WrongPassword,
        ErrorKind::Busy,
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
        Subject::Backup,
        Subject::Watch { primary: name(), part: None },
        Subject::Setting(name()),
        Subject::User(name()),
    ];
    let kinds = errors.iter().map(|kind| kind.name()).chain(subjects.iter().map(Subject::kind));
    for word in classes.chain(kinds) {
        assert!(page.contains(&format!("`{word}`")), "{word}");
    }
}
