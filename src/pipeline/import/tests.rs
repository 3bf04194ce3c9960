use std::path::Path;

use proptest::prelude::*;

use super::lines::LineOutcome;
use super::*;
use crate::spec::MemoryFiles;

const TODAY: Date = Date { year: 2026, month: 1, day: 1 };

fn imported(text: &str) -> Option<ImportedSpec> {
    let stack = Stack::from_memory(&[("a.conf", text)]);
    stack.servers.first()?;
    import("x", &stack, Some("7.0".parse().unwrap()), TODAY).ok()
}

#[test]
fn an_unsupported_version_is_an_error() {
    let error =
        import("x", &Stack::from_memory(&[("a.conf", "port 1\n")]), Some("5.0".parse().unwrap()), TODAY)
            .unwrap_err();
    assert_eq!(error, "cannot import a.conf: Redis 5.0 is not supported");
}

#[test]
fn servers_on_one_host_keep_their_ports_and_users() {
    let files = MemoryFiles::new(&[]);
    let mut loader = crate::import::Loader::new(&files);
    let mut servers = loader.read_input(Path::new("a.conf"), "port 6379\nuser x on nopass ~* +get\n");
    servers.extend(
        loader.read_input(
            Path::new("b.conf"),
            "port 7000\nreplicaof 127.0.0.1 6379\nuser y on nopass ~* +get\n",
        ),
    );
    let text = import("x", &loader.finish(servers), Some("7.0".parse().unwrap()), TODAY).unwrap().text;
    for part in ["local-6380", "port = 7000", "\nx = {", "\ny = {"] {
        assert!(text.contains(part), "{part}: {text}");
    }
}

#[test]
fn placeholders_are_not_treated_as_passwords() {
    let found = |password: &str| {
        let secrets = imported(&format!("requirepass {password}\n")).unwrap().secrets;
        secrets.variables().map(|(_, value)| value.to_vec()).next()
    };
    for password in ["$ecret!9", "$ecret", "$2a$10"] {
        assert_eq!(found(password).as_deref(), Some(password.as_bytes()), "{password}");
    }
    for placeholder in ["$REDIS_PASSWORD", "${password}", "$(PW)", "${PW:-x}"] {
        assert_eq!(found(placeholder), None, "{placeholder}");
    }
}

#[test]
fn a_server_without_bind_still_listens_everywhere() {
    let binds_wildcard = |text: &str| imported(text).unwrap().text.contains("override = \"* -::*\"");
    assert!(binds_wildcard("maxmemory 1gb\n") && !binds_wildcard("bind 127.0.0.1\n"));
}

#[test]
fn placeholder_sentinels_are_capped_for_a_huge_quorum() {
    assert!(imported("sentinel monitor a 10.0.0.1 6379 2000000000\n").unwrap().text.len() < 5000);
}

#[test]
fn lines_that_cannot_be_parsed_are_reported() {
    let lines = imported("hz 20\ndir \"/a\n").unwrap().lines;
    assert_eq!((lines[1].location.as_str(), lines[1].outcome), ("a.conf:2", LineOutcome::Rejected));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn arbitrary_lines_do_not_panic(lines in proptest::collection::vec(
        "(port|bind|save|dir|user|include|aclfile|replicaof|requirepass|cluster-enabled|rename-command|tls-port|\
         sentinel monitor|sentinel known-replica|sentinel auth-pass|-m|-o|-l|PORT=|x) ?[a-z0-9\"'#~*>@+. -]{0,12}",
        0..6,
    )) {
        imported(&lines.join("\n"));
    }
}

#[test]
fn a_malformed_password_line_does_not_allow_the_open_server_lint() {
    for line in
        ["requirepass hunter2 # prod", "requirepass=hunter2", "requirepass \"hunter2", "requirepas hunter2"]
    {
        let imported = imported(&format!("protected-mode no\n{line}\n")).unwrap();
        let text = &imported.text;
        assert!(text.contains("# a.conf:2") && !text.contains("open-server"), "{text}");
        assert!(!format!("{text} {:?}", imported.lines).contains("hunter2"), "{line}");
    }
}

#[test]
fn dropped_and_guessed_values_get_a_note() {
    let no_files = MemoryFiles::new(&[]);
    let mut loader = crate::import::Loader::new(&no_files);
    let servers = [("a.conf", 5000), ("b.conf", 5000), ("c.conf", 9000)].map(|(name, time)| {
        let text = format!("sentinel monitor m 10.0.0.1 6379 2\nsentinel down-after-milliseconds m {time}\n");
        loader.read_input(Path::new(name), &text)
    });
    let files = loader.finish(servers.concat());
    let notes = import("x", &files, None, TODAY).unwrap().notes;
    assert!(
        notes.len() == 2 && notes[0].contains("--version") && notes[1].starts_with("c.conf:2"),
        "{notes:?}"
    );
    let notes = imported("maxmemory 2 gb\n").unwrap().notes.join("\n");
    assert!(notes.contains("`maxmemory`") && notes.contains("`data-dir`"), "{notes}");
}
