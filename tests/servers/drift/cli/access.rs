//! How `drift` reaches the servers: logins, other addresses with `--via`, and TLS.

use std::assert_matches;

use cachewright_test_servers::port::Port;
use cachewright_test_servers::tls::Certificates;

use super::{CANARY, Fixture, server};
use crate::drift::fixes;
use crate::drift::fixture::version_and_build;
use crate::support::cli::{Run, cachewright, capture};

/// Joins all words with single spaces, so that it does not matter where a message is wrapped.
fn unwrapped(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn logins_work_like_in_redis_cli() {
    let server = server();
    // `reader` has the permissions that `drift` needs, and `pinger` does not.
    let users = "[redis.one.users.default]\npassword = [{ env = \"PASSWORD\" }]\nrules = \"~* &* +@all\"\n\
                 [redis.one.users.reader]\npassword = [{ env = \"READER\" }]\n\
                 rules = \"+info +config|get +acl|list\"\n[redis.one.users.pinger]\npassword = [{ env = \"PINGER\" }]\n\
                 rules = \"+ping\"\n";
    let port = Port::reserve();
    let number = port.number();
    let text = format!(
        "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n[redis.one]\n\
         topology = \"standalone\"\nhosts = [\"a\"]\nport = {number}\n{}{users}",
        version_and_build(server)
    );

    let instance = server.launch().port(port).start();
    instance.command(&[
        "ACL",
        "SETUSER",
        "reader",
        "reset",
        "on",
        ">reader-password",
        "+info",
        "+config|get",
        "+acl|list",
    ]);
    instance.command(&["ACL", "SETUSER", "pinger", "reset", "on", ">pinger-password", "+ping"]);
    instance.command(&["ACL", "SETUSER", "default", "resetpass", ">default-password"]);

    let dir = tempfile::tempdir().unwrap();
    let spec = dir.path().join("spec.toml");
    std::fs::write(&spec, &text).unwrap();
    let drift = |args: &[&str], variables: &[(&str, &str)]| {
        let mut cli = cachewright();
        cli.arg("drift").arg(&spec).args(args);
        // `variables` come last, so they override the correct passwords.
        let known =
            [("READER", "reader-password"), ("PINGER", "pinger-password"), ("PASSWORD", "default-password")];
        capture(cli.envs(known.into_iter().chain(variables.iter().copied())))
    };
    let was_checked = |run: &Run| !run.out.contains("could not be checked");

    // Logins that work. An empty variable counts as not set.
    for (args, variables) in [
        (&[][..], &[][..]),
        (&[], &[("REDISCLI_AUTH", "default-password"), ("PASSWORD", "")]),
        (&[], &[("REDISCLI_AUTH", "meant for another server")]),
        (&["--user", "reader"], &[]),
        (&["--user", "reader"], &[("REDISCLI_AUTH", "reader-password")]),
    ] {
        let run = drift(args, variables);
        assert!(was_checked(&run), "{args:?} {variables:?}: {}{}", run.out, run.err);
    }

    // Logins that fail, and what the error must say.
    for (args, variables, expected) in [
        (
            &[][..],
            &[("REDISCLI_AUTH", "x"), ("PASSWORD", "")][..],
            "tried the default user with the password in REDISCLI_AUTH",
        ),
        (
            &[],
            &[("PASSWORD", "x")],
            "tried the default user with the password in the variable PASSWORD, as in the spec",
        ),
        (
            &["--user", "reader"],
            &[("REDISCLI_AUTH", "x")],
            "tried user `reader` with the password in REDISCLI_AUTH",
        ),
        (&[], &[("PASSWORD", "")], "in the variable PASSWORD, which is empty or not set here"),
        (&["--user", "pinger"], &[], "user `pinger` lacks the ACL permissions"),
        (&["--user", "ghost"], &[], "the spec has no password for user `ghost`"),
    ] {
        let run = drift(args, variables);
        assert_eq!(run.code, Some(3), "{}", run.out);
        let words = unwrapped(&run.out);
        assert!(words.contains(expected), "{args:?} {variables:?}: no {expected}: {}", run.out);
    }

    // An observer that is declared but not rolled out yet.
    let observer =
        "observer = { user = \"cachewright\", password = { env = \"READER\" } }\n[redis.one.users.default]";
    std::fs::write(&spec, text.replace("[redis.one.users.default]", observer)).unwrap();
    let run = drift(&[], &[]);
    let words = unwrapped(&run.out);
    let expected =
        "the user or its password may not be rolled out yet. To log in as another user, pass `--user NAME`";
    assert!(run.code == Some(3) && words.contains(expected), "{}", run.out);
    assert!(was_checked(&drift(&["--user", "default"], &[])));
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn nodes_can_have_other_addresses() {
    let server = server();
    let fixture = Fixture::start(server);
    let [first, second] = [0, 1].map(|index| format!("127.0.0.1:{}", fixture.ports[index].number()));
    let elsewhere = fixture.file_path("elsewhere.toml");
    let text = std::fs::read_to_string(fixture.spec_path()).unwrap();
    // The network in the spec cannot be reached from here.
    std::fs::write(&elsewhere, text.replace("\"127.0.0.1\"", "\"192.0.2.7\"")).unwrap();
    let drift = |args: &[&str]| {
        capture(cachewright().arg("drift").arg(&elsewhere).args(args).env("PASSWORD", CANARY))
    };
    let [first_in_spec, second_in_spec] =
        [&first, &second].map(|address| address.replace("127.0.0.1", "192.0.2.7"));

    // `--via` works the same with a file and with arguments.
    let map = fixture.file_path("tunnels");
    std::fs::write(&map, format!("# tunnels\n\n{first_in_spec}={first}\n  {second_in_spec} = {second}\n"))
        .unwrap();
    let by_file = drift(&["--via", &format!("@{}", map.display())]);
    let by_args = drift(&[
        "--via",
        &format!("{first_in_spec}={first}"),
        "--via",
        &format!("{second_in_spec}={second}"),
    ]);
    assert_eq!(by_file.out, by_args.out);
    // They listen on other addresses than in the spec, so only `bind` differs.
    assert_eq!(by_file.code, Some(1), "{}{}", by_file.out, by_file.err);
    assert!(
        by_file.out.contains("bind ") && by_file.out.contains("2 differences on 2 nodes"),
        "{}",
        by_file.out
    );
    let alone = drift(&["--via", &format!("{first_in_spec}={first}"), &fixture.node_name(0)]);
    assert!(alone.out.contains(&format!("({first_in_spec} via {first})")), "{}", alone.out);

    // Invalid mappings. For a file, the errors name the lines.
    let wrong = drift(&["--via", &format!("{first}={first}"), "--via", &format!("{first_in_spec}=x")]);
    assert_eq!(wrong.code, Some(2));
    std::fs::write(&map, format!("{first_in_spec}\n{first}={first}\n{second_in_spec}={second}:\n")).unwrap();
    let wrong = drift(&["--via", &format!("@{}", map.display())]);
    assert_eq!(wrong.code, Some(2));
    assert!(wrong.err.contains("tunnels:1: ") && wrong.err.contains("tunnels:3: "), "{}", wrong.err);
    std::fs::write(&map, format!("{first}={first}\n")).unwrap();
    let wrong = drift(&["--via", &format!("@{}", map.display())]);
    assert!(wrong.err.contains("tunnels:1: no node of the spec has the address"), "{}", wrong.err);
}

/// A spec for a server that requires client certificates. `files` has the other keys of its `tls` table.
fn tls_spec(port: u16, files: &str) -> String {
    format!(
        "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n[redis.one]\n\
         topology = \"standalone\"\nhosts = [\"a\"]\nport = {port}\n{}\
         tls = {{ {files}, auth-clients = \"required\" }}\n",
        version_and_build(server())
    )
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn tls_errors_suggest_options() {
    let server = server();
    let certificates = Certificates::generate();
    let other_certificates = Certificates::generate();
    let port = Port::reserve();
    let dir = tempfile::tempdir().unwrap();
    let spec = dir.path().join("spec.toml");
    let cert = certificates.cert();
    let key = certificates.key();
    let ca = certificates.ca_cert();
    let local_files = format!("cert-file = {cert:?}, key-file = {key:?}, ca-cert-file = {ca:?}");
    // The certificate paths in the spec need not exist on the machine that runs `drift`.
    let remote_files =
        "cert-file = \"/srv/cert.pem\", key-file = \"/srv/key.pem\", ca-cert-file = \"/srv/ca.pem\"";

    let number = port.number();
    let lines = [
        format!("tls-port {number}"),
        "port 0".to_owned(),
        format!("tls-cert-file {cert}"),
        format!("tls-key-file {key}"),
        format!("tls-ca-cert-file {ca}"),
    ];
    let instance = server.launch().listening_at(format!("127.0.0.1:{number}").parse().unwrap());
    let instance = instance.lines(lines).tls(certificates.client()).start();
    let drift = |files: &str, args: &[&str]| {
        std::fs::write(&spec, tls_spec(number, files)).unwrap();
        let mut cli = cachewright();
        let run = capture(cli.arg("drift").arg(&spec).args(args));
        (run.code, unwrapped(&run.out))
    };
    // Below, exit code 0 or 1 means that `drift` could connect, and 3 that it could not.
    let client_cert_args = ["--cert", cert.as_str(), "--key", key.as_str()];

    // The suggested `redis-cli` commands use the same TLS options as `drift` did.
    instance.command(&["CONFIG", "SET", "hz", "20"]);
    let (_, out) = drift(&local_files, &["--format", "json"]);
    let lines = fixes::commands_in_report(&out).unwrap();
    let tls = format!("--tls --cacert {ca} --cert {cert} --key {key} CONFIG SET");
    assert!(!lines.is_empty() && lines.iter().all(|line| line.contains(&tls)), "{lines:?}");
    fixes::run(server, lines.iter().find(|line| line.ends_with("hz 10")).unwrap());
    assert_eq!(instance.config_get_all()["hz"], "10");

    // The files can come from the spec or from the arguments, and `--insecure` needs no authority.
    for (files, args) in [
        (local_files.as_str(), Vec::new()),
        (remote_files, [&client_cert_args[..], &["--cacert", &ca]].concat()),
        (remote_files, [&client_cert_args[..], &["--insecure"]].concat()),
    ] {
        let (code, out) = drift(files, &args);
        assert!(matches!(code, Some(0 | 1)) && !out.is_empty(), "{args:?}: {code:?} {out}");
    }

    // The wrong authority, and then no client certificate.
    let other_ca = other_certificates.ca_cert();
    let (code, out) = drift(remote_files, &[&client_cert_args[..], &["--cacert", &other_ca]].concat());
    assert_eq!(code, Some(3), "{out}");
    assert!(
        out.contains("its certificate authority is not trusted: name its root certificate with --cacert"),
        "{out}"
    );
    let (code, out) = drift(remote_files, &["--cacert", &ca]);
    assert_eq!(code, Some(3), "{out}");
    assert!(out.contains("the server requires a client certificate"), "{out}");
    // The certificate must be for the server in the spec, whatever address is used.
    let named = format!("{remote_files}, server-name = \"elsewhere.example.org\"");
    let valid_tls_args = [&["--cacert", &ca], &client_cert_args[..]].concat();
    for (files, args) in [
        (remote_files, [&valid_tls_args[..], &["--sni", "elsewhere.example.org"]].concat()),
        (&named, valid_tls_args.clone()),
    ] {
        let (code, out) = drift(files, &args);
        assert_eq!(code, Some(3), "{out}");
        for expected in [
            "its certificate is not valid for elsewhere.example.org, but for 127.0.0.1, 127.0.0.2",
            "no password was sent",
            "`tls.server-name` in the spec",
        ] {
            assert!(out.contains(expected), "no {expected}: {out}");
        }
    }

    // `--no-verify-name` skips that check, but only together with `--cacert`.
    let (code, out) = drift(&named, &[&valid_tls_args[..], &["--no-verify-name"]].concat());
    assert_matches!(code, Some(0 | 1), "{out}");
    let (code, out) = drift(remote_files, &["--no-verify-name"]);
    assert!(
        code == Some(3) && out.contains("`--no-verify-name` needs your own certificate authority"),
        "{out}"
    );

    // With `--via`, the certificate is still checked against the address in the spec.
    let via = format!("127.0.0.1:{number}=localhost:{number}");
    let (code, out) = drift(remote_files, &[&valid_tls_args[..], &["--via", &via]].concat());
    assert_matches!(code, Some(0 | 1), "{out}");
    drop(instance);
}
