//! Passwords never appear in the output of the program.

use std::fs::Permissions;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;

use super::{CANARY, Stage, server};
use crate::drift::observed::declared;
use crate::support::cli::{Run, finish, program};
use crate::support::files::sha256;
use crate::support::port::Port;

const WRONG: &str = "c4n4ry-wrong-p4ssword";
const LIVE: &str = "c4n4ry-live-p4ssword";

const FORMATS: [&str; 6] = ["human", "json", "junit", "github", "sarif", "prometheus"];

#[test]
#[ignore = "needs servers: run scripts/test"]
fn passwords_are_not_in_any_report() {
    let server = server();
    let user = |name: &str, rules: &str| {
        format!("[redis.one.users.{name}]\npasswords = [{{ env = \"PASSWORD\" }}]\nrules = \"{rules}\"\n")
    };
    let users = [user("app", "~* +get"), user("default", "~* &* +@all")].concat();
    let more = format!("masterauth = {{ env = \"PASSWORD\" }}\n{users}");
    let stage = Stage::start_with(server, &more);
    let secrets = [CANARY, WRONG, LIVE];
    let sums: Vec<String> = secrets.iter().map(sha256).collect();
    let check = |what: &str, run: &Run, codes: &[i32]| {
        assert!(codes.contains(&run.code.unwrap()), "{what}: {:?}\n{}{}", run.code, run.out, run.err);
        for secret in secrets.iter().copied().chain(sums.iter().map(String::as_str)) {
            let all = format!("{}{}", run.out, run.err);
            assert!(!all.contains(secret), "{what}: {all}");
            // Nor does a useful part of it.
            assert!(!all.contains(&secret[..8]) || secret.len() == 64, "{what}: {all}");
        }
    };
    let baseline = stage.file("baseline.toml");
    stage.servers[0].command(&["CONFIG", "SET", "masterauth", LIVE]);
    stage.servers[0].command(&["ACL", "SETUSER", "app", &format!(">{LIVE}")]);
    for format in FORMATS {
        check(format, &stage.drift(&["--format", format]), &[1]);
        let wrong = finish(stage.program("drift").args(["--format", format]).env("REDISCLI_AUTH", WRONG));
        check(format, &wrong, &[3]);
        let wrong = finish(stage.program("drift").args(["--format", format]).env("PASSWORD", WRONG));
        check(format, &wrong, &[3]);
    }
    check("written", &stage.drift(&["--write-baseline", baseline.to_str().unwrap()]), &[0]);
    let written = std::fs::read_to_string(&baseline).unwrap();
    assert!(written.contains("(secret)") && !written.contains("c4n4ry"), "{written}");
    assert!(!sums.iter().any(|sum| written.contains(sum)), "{written}");
    // A server that repeats everything it gets.
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let via =
        format!("127.0.0.1:{}=127.0.0.1:{}", stage.ports[0].number(), listener.local_addr().unwrap().port());
    let parrot = std::thread::spawn(move || {
        for _ in FORMATS {
            let (mut stream, _) = listener.accept().unwrap();
            let mut lines = BufReader::new(stream.try_clone().unwrap()).lines();
            let said: Vec<String> = lines.by_ref().take(5).map(Result::unwrap).collect();
            let _ = write!(stream, "-ERR unknown command, with args: {}\r\n", said.join(" "));
            let _ = lines.count();
        }
    });
    for format in FORMATS {
        let args = ["--format", format, "--via", &via, "--timeout", "1s", &stage.node(0)];
        let run = stage.drift(&args);
        check("parrot", &run, &[3]);
        // There is no progress bar without a terminal, however long it takes.
        assert_eq!(run.err, "");
    }
    parrot.join().unwrap();
}

/// A file with secrets is read like in `start.sh`. A shell would execute parts of this password.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn secrets_can_come_from_the_file_of_start_sh() {
    let server = server();
    let password = r#"a$(touch x)b"'\ c"#;
    let port = Port::reserve();
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    let spec = format!(
        "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n[redis.one]\n\
         topology = \"standalone\"\nhosts = [\"a\"]\nport = {}\ndata-dir = {:?}\n{}[redis.one.config]\n\
         requirepass = {{ env = \"PASSWORD\" }}\n",
        port.number(),
        path("data"),
        declared(server)
    );
    std::fs::create_dir(path("data")).unwrap();
    std::fs::write(path("spec.toml"), spec).unwrap();
    std::fs::write(path("secrets.env"), format!("# of one\nPASSWORD=old\nPASSWORD={password}\n")).unwrap();
    let may_read =
        |mode| std::fs::set_permissions(path("secrets.env"), Permissions::from_mode(mode)).unwrap();
    let program = |args: &[&str]| {
        let mut program = program();
        program.args(args).current_dir(folder.path()).env_remove("PASSWORD");
        finish(program.env("CACHEWRIGHT_SECRETS", "secrets.env"))
    };
    may_read(0o600);
    let rendered = program(&["render", "spec.toml", "--with-secrets", "-o", "out"]);
    assert_eq!(rendered.code, Some(0), "{}", rendered.err);
    let launch = server.launch().file(path("out/one/a/redis.conf"));
    let launch = launch.at(format!("127.0.0.1:{}", port.number()).parse().unwrap());
    let _running = launch.login(None, password).start();
    let run = program(&["drift", "spec.toml"]);
    assert_eq!((run.code, run.out.as_str()), (Some(0), "no drift: 1 node compared\n"), "{}", run.err);
    assert!(!path("x").exists());
    may_read(0o644);
    let run = program(&["drift", "spec.toml"]);
    assert!(run.code == Some(2) && run.err.contains("chmod 0600"), "{}", run.err);
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_password_does_not_leak_if_auth_is_renamed() {
    let server = server();
    let port = Port::reserve();
    let number = port.number();
    let running = server.launch().port(port).line("rename-command AUTH ENTER").start();
    let folder = tempfile::tempdir().unwrap();
    let spec = folder.path().join("spec.toml");
    let text = |more: &str| {
        format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n[redis.one]\n\
             topology = \"standalone\"\nhosts = [\"a\"]\nport = {number}\n{}[redis.one.config]\n\
             requirepass = {{ env = \"PASSWORD\" }}\n{more}",
            declared(server)
        )
    };
    let drift = || {
        let mut program = program();
        finish(program.arg("drift").arg(&spec).env("PASSWORD", CANARY))
    };
    std::fs::write(&spec, text("")).unwrap();
    let run = drift();
    assert_eq!(run.code, Some(3), "{}", run.out);
    assert!(run.out.contains("unknown command 'AUTH'") && !run.out.contains(&CANARY[..4]), "{}", run.out);
    // If the spec has the other name, it is used to log in.
    std::fs::write(&spec, text("rename-command = [[\"AUTH\", \"ENTER\"]]\n")).unwrap();
    let run = drift();
    assert!(run.code != Some(3), "{}{}", run.out, run.err);
    assert!(!run.out.contains(&CANARY[..4]), "{}", run.out);
    drop(running);
}
