//! Changes ACL users on running servers. `drift` must report each change alone, and its suggested commands must undo it.
//!
//! In these tests, the password `{ env = "NAME" }` has the value `secret-of-env:NAME`.

use cachewright_servers::catalog::Version;
use cachewright_test_servers::port::Port;
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Server, Servers};

use super::fixes;
use super::fixture::{DriftOptions, differences, render, standalone_spec, version_and_build};

/// The tests log in as `harness`. `app` has two passwords, `gone` is disabled, and `split` has a selector (since 7.0).
fn spec(server: &Server, port: u16) -> String {
    let engine = server.engine.name();
    let selector_user = if server.catalog_version().major >= 7 {
        "[{engine}.one.users.split]\npassword = [{ env = \"S\" }]\nrules = \"%R~in:* (%W~out:* +set) +get +config|get\"\n"
    } else {
        ""
    };
    let selector_user = selector_user.replace("{engine}", engine);
    format!(
        "format = 1\nname = \"drift\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n\
         [{engine}.one]\ntopology = \"standalone\"\nhosts = [\"a\"]\nport = {port}\n{}\
         [{engine}.one.users.harness]\npassword = [{{ env = \"ADMIN\" }}]\nrules = \"~* +@all\"\n\
         [{engine}.one.users.app]\npassword = [{{ env = \"OLD\" }}, {{ env = \"NEW\" }}]\n\
         rules = \"~app:* ~session:* +@read +@write -@dangerous +client|setname -keys\"\n\
         [{engine}.one.users.gone]\nenabled = false\nrules = \"~* +get\"\n{selector_user}",
        version_and_build(server)
    )
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn every_changed_user_is_reported_alone() {
    let mut tried = 0;
    for server in Servers::redis_and_valkey() {
        let port = Port::reserve();
        let fleet = render(&spec(server, port.number()));
        let deployment = &fleet.model.deployments[0];
        let launch = fleet.launch(server, deployment, &deployment.nodes[0]);
        let instance = launch.login(Some("harness"), "secret-of-env:ADMIN").start();
        let options = DriftOptions {
            login: Some((Some("harness".to_owned()), "secret-of-env:ADMIN".to_owned())),
            ..DriftOptions::default()
        };
        assert_eq!(differences(&fleet, &options), [""; 0], "{server}, fresh");

        let supports_channels = server.catalog_version() >= Version::new(6, 2, 0);
        // Each case has a user, the rules to add, a part of the expected note, and whether the fix is harmless. A fix
        // that may affect clients is only suggested together with a command that lists those clients.
        let mut changes: Vec<(&str, &[&str], &str, bool)> = vec![
            ("app", &["+flushall"], "the user may also run flushall", false),
            ("app", &["-get"], "the user may not run get", true),
            ("app", &["~other:*"], "the user may also use ~other:*", false),
            ("app", &["off"], "the user is disabled", true),
            ("app", &["nopass"], "the user accepts any password", false),
            ("app", &[">another"], "1 accepted password is not in the spec", false),
            ("app", &["<secret-of-env:OLD"], "1 password in the spec is not accepted", true),
            (
                "app",
                &["<secret-of-env:OLD", "-get"],
                "the user may not run get; the user's passwords differ",
                true,
            ),
            ("default", &["on"], "the user is enabled", true),
            ("default", &["on", "nopass"], "the user is enabled; the user accepts any password", false),
            ("default", &["on", "nopass", "+get"], "can log in without a password as `default`", false),
            ("gone", &["on"], "the user is enabled", true),
            ("gone", &["nopass"], "the user accepts any password", true),
            ("gone", &[">another"], "1 accepted password is not in the spec", true),
            // A user that is not in the spec.
            ("more", &["on"], "", false),
        ];
        if supports_channels {
            // Before 7.0, the user of the spec has all channels.
            let had_all = server.catalog_version().major < 7;
            let note = if had_all { "the user lacks all channels" } else { "the user may also use &news" };
            changes.push(("app", &["resetchannels", "&news"], note, had_all));
        }
        if server.catalog_version().major >= 7 {
            changes.push(("split", &["(~x +get)"], "the user may also use (~x ", false));
            changes.push(("split", &["clearselectors"], "the user lacks (%W~out:* +set)", true));
            changes.push(("split", &["%W~in:*"], "the user may also use %W~in:*", false));
        }

        let suggested = || fixes::suggested(&fleet, &["--user", "harness"]);
        let risky_fixes = || fixes::risky_commands(&fleet, &["--user", "harness"]);
        for (user, rules, note, is_harmless) in changes {
            let original_rules = acl_rules(&instance, user);
            let mut command = vec!["ACL", "SETUSER", user];
            command.extend(rules);
            instance.command(&command);
            let reported = differences(&fleet, &options);
            assert_eq!(reported.len(), 1, "{server}: {user} {rules:?}: {reported:?}");
            assert!(
                reported[0].contains(&format!("user {user}:")),
                "{server}: {user} {rules:?}: {reported:?}"
            );
            assert!(reported[0].contains(note), "{server}: {user} {rules:?}: {reported:?}");

            let mut lines = suggested();
            assert_eq!(!lines.is_empty(), is_harmless, "{server}: {user} {rules:?}: {lines:?}");
            if !is_harmless {
                lines = risky_fixes();
                assert!(lines[0].ends_with(&format!("CLIENT LIST | grep -F 'user={user}'")), "{lines:?}");
            }
            fixes::run(server, &lines.join("\n"));
            assert_eq!(differences(&fleet, &options), [""; 0], "{server}: {lines:?}");

            restore_user(&instance, user, original_rules.as_deref());
            assert_eq!(differences(&fleet, &options), [""; 0], "{server}: {user} {rules:?}, and back");
            tried += 1;
        }

        // Two changes at once: a removed password, and `extra`. Adding the password again disconnects no one, so that
        // fix is suggested. Undoing `extra` may, so the difference `left` stays until the risky fix has run.
        for (extra, left) in
            [(">another", "(none) -> 1 other password"), ("+flushall", "[the user may also run flushall]")]
        {
            instance.command(&["ACL", "SETUSER", "app", "<secret-of-env:OLD", extra]);
            assert_eq!(differences(&fleet, &options).len(), 2, "{server}");
            fixes::run(server, &suggested().join("\n"));
            let reported = differences(&fleet, &options);
            assert!(reported.len() == 1 && reported[0].contains(left), "{server}: {reported:?}");
            fixes::run(server, &risky_fixes().join("\n"));
            assert_eq!(differences(&fleet, &options), [""; 0], "{server}");
        }

        // A user of the spec is missing.
        instance.command(&["ACL", "DELUSER", "gone"]);
        let reported = differences(&fleet, &options);
        assert_eq!(reported.len(), 1, "{server}: {reported:?}");
        assert!(
            reported[0].contains("user gone: ") && reported[0].ends_with("(none)"),
            "{server}: {reported:?}"
        );
        fixes::run(server, &suggested().join("\n"));
        assert_eq!(differences(&fleet, &options), [""; 0], "{server}, created again");
        tried += 1;
    }
    println!("{tried} changes of users, each reported alone and fixed by suggested commands");
}

/// Gives a user exactly these rules from [`acl_rules`], or deletes the user if there are none.
fn restore_user(instance: &RunningServer, user: &str, rules: Option<&str>) {
    let Some(rules) = rules else {
        instance.command(&["ACL", "DELUSER", user]);
        return;
    };
    let words = split_acl_rules(rules);
    let mut command = vec!["ACL", "SETUSER", user, "reset"];
    command.extend(words.iter().map(String::as_str));
    instance.command(&command);
}

/// The rules that `ACL LIST` prints for a user, or `None` if the user does not exist.
fn acl_rules(instance: &RunningServer, user: &str) -> Option<String> {
    let mut connection = instance.connect().unwrap();
    let lines: Vec<String> = redis::cmd("ACL").arg("LIST").query(&mut connection).unwrap();
    let start = format!("user {user} ");
    lines.into_iter().find_map(|line| line.strip_prefix(&start).map(str::to_owned))
}

/// Splits at spaces, except inside a selector's parentheses.
fn split_acl_rules(line: &str) -> Vec<String> {
    let mut words: Vec<String> = Vec::new();
    for word in line.split(' ') {
        match words.last_mut() {
            Some(open) if open.starts_with('(') && !open.ends_with(')') => {
                open.push(' ');
                open.push_str(word);
            }
            _ => words.push(word.to_owned()),
        }
    }
    words
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn missing_and_changed_passwords_are_reported() {
    for server in Servers::redis_and_valkey() {
        let port = Port::reserve();
        let fleet = render(&standalone_spec(server, port.number(), "config.requirepass.env = \"P\""));
        let deployment = &fleet.model.deployments[0];
        let launch = fleet.launch(server, deployment, &deployment.nodes[0]);
        let instance = launch.login(None, "secret-of-env:P").start();
        assert_eq!(differences(&fleet, &DriftOptions::default()), [""; 0], "{server}, fresh");

        // The server loses its password.
        instance.command(&["CONFIG", "SET", "hz", "20"]);
        instance.command(&["CONFIG", "SET", "requirepass", ""]);
        let reported = differences(&fleet, &DriftOptions::default());
        let open = "requirepass: (secret) -> (none) [anyone on the server's host can log in without a password as `default`]";
        assert!(reported.len() == 2 && reported[1].ends_with(open), "{server}: {reported:?}");
        fixes::run(server, &fixes::risky_commands(&fleet, &[]).join("\n"));
        fixes::run(server, &fixes::suggested(&fleet, &[]).join("\n"));
        assert_eq!(differences(&fleet, &DriftOptions::default()), [""; 0], "{server}, closed again");

        // The server has another password. `drift` reports that if it can log in, and a refused login if not.
        instance.command(&["ACL", "SETUSER", "default", "resetpass", ">other"]);
        let options = DriftOptions { login: Some((None, "other".to_owned())), ..DriftOptions::default() };
        let reported = differences(&fleet, &options);
        assert!(
            reported.len() == 2 && reported[0].contains("user default: (secret) -> (secret)"),
            "{server}: {reported:?}"
        );
        let reported = differences(&fleet, &DriftOptions::default());
        assert!(
            reported.len() == 1 && reported[0].contains("it refuses the login"),
            "{server}: {reported:?}"
        );
    }
}
