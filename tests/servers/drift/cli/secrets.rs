//! Passwords never appear in the output of the binary.

use std::fs::Permissions;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;

use cachewright_test_servers::files::sha256;
use cachewright_test_servers::port::Port;

use super::{CANARY, Fixture, server};
use crate::drift::fixture::version_and_build;
use crate::support::cli::{MOST_VERBOSE, Run, cachewright, capture};

/// A password that the servers reject.
const WRONG: &str = "c4n4ry-wrong-p4ssword";
/// A password that a server has, but the spec does not.
const LIVE: &str = "c4n4ry-live-p4ssword";

const SECRETS: [&str; 3] = [CANARY, WRONG, LIVE];

const FORMATS: [&str; 6] = ["human", "json", "junit", "github", "sarif", "prometheus"];

/// Asserts the exit code, and that neither the output nor the log has a password, its start, or its hash.
fn assert_no_secrets(what: &str, run: &Run, code: i32) {
    assert_eq!(run.code, Some(code), "{what}:\n{}{}", run.out, run.err);
    let all = run.output_and_log();
    for secret in SECRETS {
        assert!(!all.contains(secret), "{what}: {all}");
        assert!(!all.contains(&secret[..8]), "{what}: {all}");
        assert!(!all.contains(&sha256(secret)), "{what}: {all}");
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn passwords_are_not_in_any_report() {
    let server = server();
    let user = |name: &str, rules: &str| {
        format!("[redis.one.users.{name}]\npassword = [{{ env = \"PASSWORD\" }}]\nrules = \"{rules}\"\n")
    };
    let users = [user("app", "~* +get"), user("default", "~* &* +@all")].concat();
    let extra = format!("masterauth = {{ env = \"PASSWORD\" }}\n{users}");
    let fixture = Fixture::start_with(server, &extra);
    let baseline = fixture.file_path("baseline.toml");

    // Passwords that differ from the spec, and logins that fail.
    fixture.servers[0].command(&["CONFIG", "SET", "masterauth", LIVE]);
    fixture.servers[0].command(&["ACL", "SETUSER", "app", &format!(">{LIVE}")]);
    for format in FORMATS {
        assert_no_secrets(format, &fixture.drift(&["--format", format]), 1);
        let wrong = capture(
            fixture
                .cachewright("drift")
                .args(["--format", format, "--user=default"])
                .env("REDISCLI_AUTH", WRONG),
        );
        assert_no_secrets(format, &wrong, 3);
        let wrong = capture(fixture.cachewright("drift").args(["--format", format]).env("PASSWORD", WRONG));
        assert_no_secrets(format, &wrong, 3);
    }

    assert_no_secrets("written", &fixture.drift(&["--write-baseline", baseline.to_str().unwrap()]), 0);
    let written = std::fs::read_to_string(&baseline).unwrap();
    assert!(written.contains("(secret)") && !written.contains("c4n4ry"), "{written}");
    assert!(!SECRETS.iter().any(|secret| written.contains(&sha256(secret))), "{written}");

    // A server that echoes the request in its error.
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let via = format!(
        "127.0.0.1:{}=127.0.0.1:{}",
        fixture.ports[0].number(),
        listener.local_addr().unwrap().port()
    );
    let echo_server = std::thread::spawn(move || {
        for _ in FORMATS {
            let (mut stream, _) = listener.accept().unwrap();
            let mut lines = BufReader::new(stream.try_clone().unwrap()).lines();
            // `AUTH PASSWORD` is five lines in RESP: the argument count, and a length and a value for each argument.
            let request: Vec<String> = lines.by_ref().take(5).map(Result::unwrap).collect();
            let _ = write!(stream, "-ERR unknown command, with args: {}\r\n", request.join(" "));
            // Wait until the client closes the connection.
            let _ = lines.count();
        }
    });
    for format in FORMATS {
        let args = ["--format", format, "--via", &via, "--timeout", "1s", &fixture.node_name(0)];
        let run = fixture.drift(&args);
        assert_no_secrets("echoed", &run, 3);
        // There is no progress bar without a terminal, however long it takes.
        assert_eq!(run.err, "");
    }
    echo_server.join().unwrap();
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_log_shows_each_file_and_command_but_no_password() {
    let fixture = Fixture::start(server());
    let log = fixture.drift(&[]).log;
    for event in
        ["spec.toml elapsed=", ": connect elapsed=", ": AUTH ••• elapsed=", ": CONFIG GET * elapsed="]
    {
        assert!(log.contains(event), "{event}\n{log}");
    }
}

/// `CACHEWRIGHT_SECRETS` names a file that is read as `start.sh` reads it: literally, and the last line for a name wins.
/// A shell that sourced the file would run parts of this password.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn secrets_can_come_from_the_file_of_start_sh() {
    let server = server();
    let password = r#"a$(touch x)b"'\ c"#;
    let port = Port::reserve();
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name);
    let spec = format!(
        "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n[redis.one]\n\
         topology = \"standalone\"\nhosts = [\"a\"]\nport = {}\ndata-dir = {:?}\n{}[redis.one.config]\n\
         requirepass = {{ env = \"PASSWORD\" }}\n",
        port.number(),
        path("data"),
        version_and_build(server)
    );
    std::fs::create_dir(path("data")).unwrap();
    std::fs::write(path("spec.toml"), spec).unwrap();
    std::fs::write(path("secrets.env"), format!("# of one\nPASSWORD=old\nPASSWORD={password}\n")).unwrap();
    let chmod = |mode| std::fs::set_permissions(path("secrets.env"), Permissions::from_mode(mode)).unwrap();
    let run_cli = |args: &[&str]| {
        let mut cli = cachewright();
        cli.args(args).current_dir(dir.path()).env_remove("PASSWORD");
        capture(cli.env("CACHEWRIGHT_SECRETS", "secrets.env"))
    };

    chmod(0o600);
    let rendered = run_cli(&["render", "spec.toml", "--with-secrets", "-o", "out"]);
    assert_eq!(rendered.code, Some(0), "{}", rendered.err);
    let launch = server.launch().file(path("out/one/a/redis.conf"));
    let launch = launch.listening_at(format!("127.0.0.1:{}", port.number()).parse().unwrap());
    let _instance = launch.login(None, password).start();
    let run = run_cli(&["drift", "spec.toml"]);
    assert_eq!((run.code, run.out.as_str()), (Some(0), "no drift: 1 node compared\n"), "{}", run.err);
    assert!(!path("x").exists());

    // A file that other users can read is refused.
    chmod(0o644);
    let run = run_cli(&["drift", "spec.toml"]);
    assert!(run.code == Some(2) && run.err.contains("chmod 0600"), "{}", run.err);
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_password_does_not_leak_if_auth_is_renamed() {
    let server = server();
    let port = Port::reserve();
    let number = port.number();
    let instance = server.launch().port(port).line("rename-command AUTH ENTER").start();
    let dir = tempfile::tempdir().unwrap();
    let spec = dir.path().join("spec.toml");
    let text = |extra: &str| {
        format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n[redis.one]\n\
             topology = \"standalone\"\nhosts = [\"a\"]\nport = {number}\n{}[redis.one.config]\n\
             requirepass = {{ env = \"PASSWORD\" }}\n{extra}",
            version_and_build(server)
        )
    };
    let drift = || {
        let mut cli = cachewright();
        capture(cli.args([MOST_VERBOSE, "drift"]).arg(&spec).env("PASSWORD", CANARY))
    };

    // The server's error for an unknown command repeats the arguments, and so the password.
    std::fs::write(&spec, text("")).unwrap();
    let run = drift();
    assert_eq!(run.code, Some(3), "{}", run.out);
    assert!(
        run.out.contains("unknown command 'AUTH'") && !run.output_and_log().contains(&CANARY[..4]),
        "{}",
        run.out
    );

    // If the spec declares the `rename-command`, `drift` authenticates with the new command name.
    std::fs::write(&spec, text("rename-command = [[\"AUTH\", \"ENTER\"]]\n")).unwrap();
    let run = drift();
    assert!(run.code != Some(3), "{}{}", run.out, run.err);
    assert!(!run.output_and_log().contains(&CANARY[..4]), "{}", run.out);
    drop(instance);
}
