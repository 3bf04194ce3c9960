//! What works under `up` works in production, or `up` says how the two differ. Here, production is a server that runs on
//! the rendered files of the spec.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::Path;

use cachewright_test_fleets::generated::Fleet;
use cachewright_test_fleets::local_fleet::LocalFleet;
use cachewright_test_fleets::passwords::Passwords;
use cachewright_test_fleets::spec_files::SpecFiles;
use cachewright_test_servers::port::Port;
use cachewright_test_servers::running_server::{RunningServer, config_get_all};
use cachewright_test_servers::servers::Server;
use redis::Connection;

use super::{Rehearsal, fleets, server_of};
use crate::support::cli::capture;

/// The value of every secret in production.
const PASSWORD: &str = "password-in-production";

/// Parts of the names of settings with addresses, paths and passwords, which every report of `up` mentions.
const ALWAYS_DIFFERENT: [&str; 10] = [
    "aclfile",
    "announce",
    "bind",
    "cluster-config-file",
    "dir",
    "masterauth",
    "pidfile",
    "port",
    "primaryauth",
    "requirepass",
];

/// Starts the first server of a spec on loopback. A rendered file has no role, so it connects to no other.
fn start_in_production(server: &Server, spec: &str, port: &Port) -> (RunningServer, LocalFleet) {
    let path = Path::new("/production/spec.toml");
    let files = SpecFiles::default().with_file(path, spec.to_owned());
    let passwords = Passwords { fixed_value: Some(PASSWORD.to_owned()) };
    let fleet = LocalFleet::render(&files, path, Some(passwords)).unwrap();
    let deployment = fleet.model.servers().next().unwrap();
    let file = fleet.artifact("cache", &deployment.nodes[0].id.0, &format!("{}.conf", server.engine.name()));
    let launch = server.launch().file(fleet.root().join("out").join(&file.path));
    let launch = launch.listening_at(SocketAddrV4::new(Ipv4Addr::LOCALHOST, port.number()));
    let launch = launch.arg("--bind").arg("127.0.0.1").arg("--port").arg(port.number().to_string());
    (launch.start(), fleet)
}

/// The settings and the users of a server, by name. Users are without their passwords.
fn observe(address: &str, admin_password: Option<&str>) -> BTreeMap<String, BTreeSet<String>> {
    let mut connection: Connection =
        redis::Client::open(format!("redis://{address}")).unwrap().get_connection().unwrap();
    if let Some(password) = admin_password {
        redis::cmd("AUTH").arg("admin").arg(password).exec(&mut connection).unwrap();
    }
    let mut all = BTreeMap::new();
    for (name, value) in config_get_all(&mut connection).unwrap() {
        all.insert(name, BTreeSet::from([value]));
    }
    let users: Vec<String> = redis::cmd("ACL").arg("LIST").query(&mut connection).unwrap();
    for user in users {
        let mut words = user.split(' ').skip(1).filter(|word| !word.starts_with('#')).map(str::to_owned);
        all.insert(words.next().unwrap(), words.collect());
    }
    all
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_server_under_up_differs_from_production_only_as_reported() {
    for fleet in fleets(&["standalone", "replicated"]) {
        let server = server_of(&fleet);
        let spec = fleet.spec("hosts").unwrap();
        let port = Port::reserve_for_cluster();
        let rehearsal = Rehearsal::start(server, &spec);
        let (production, _files) = start_in_production(server, &spec, &port);
        let local = observe(rehearsal.first_address(), rehearsal.admin_password().as_deref());
        // A generated fleet has an admin only if it has users.
        let admin_password = fleet.app_rules.is_some().then_some(PASSWORD);
        let real = observe(&production.socket_addr().to_string(), admin_password);
        assert!(real.len() > 100, "{real:?}");

        // A setting or user counts as reported if its name is a word in that part of the report.
        let named: BTreeSet<&str> = rehearsal.differences().split([' ', ',', '\n']).collect();
        let mut unreported = BTreeSet::new();
        for name in local.keys().chain(real.keys()).filter(|name| local.get(*name) != real.get(*name)) {
            if !named.contains(name.as_str()) && !ALWAYS_DIFFERENT.iter().any(|part| name.contains(part)) {
                unreported.insert(format!(
                    "{name}: {:?} under `up`, {:?} in production",
                    local.get(name),
                    real.get(name)
                ));
            }
        }
        assert!(unreported.is_empty(), "`up` does not report {unreported:?}\n{}\n{spec}", rehearsal.report);
    }
}

/// Specs with different users: `up` must warn about a command if, and only if, that command cannot log in in
/// production.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_command_that_works_under_up_works_in_production_or_up_says_so() {
    let fleet = Fleet { app_rules: None, settings: Vec::new(), ..fleets(&["standalone"]).remove(0) };
    let app = "users.app = { password.env = 'P', rules = '~app:* +get' }";
    let admin = "users.admin = { password.env = 'P', rules = '~* +@all' }";
    let observer = "observer = { user = 'observer', password.env = 'P' }";
    let mut failures = 0;
    for logins in [&[][..], &[app], &[app, admin], &[app, admin, observer]] {
        let server = server_of(&fleet);
        let port = Port::reserve();
        // Insert the port and the logins below the heading of the deployment.
        let keys = format!(".cache]\nport = {}\n{}\n", port.number(), logins.join("\n"));
        let spec = fleet.spec("hosts").unwrap().replace(".cache]\n", &keys);
        let rehearsal = Rehearsal::start(server, &spec);
        // Move the generated spec's host to this machine, so that the commands reach the production server.
        let spec = spec.replace("10.0.1.11", "127.0.0.1");
        let _production = start_in_production(server, &spec, &port);
        std::fs::write(rehearsal.dir.path().join("production.toml"), &spec).unwrap();

        // Without ssh, `apply` would change nothing here. `plan` shows whether it can log in.
        for (command, options, name) in [("drift", "", "`drift`"), ("plan", " --no-ssh", "`apply`")] {
            let local = rehearsal.run(&format!("{command} spec.toml --local"));
            assert_eq!(local.code, Some(0), "{}", local.combined_output());
            let real =
                capture(rehearsal.command(&format!("{command} production.toml{options}")).env("P", PASSWORD));
            // Exit code 1 only means differences, which are expected: the server has another data directory.
            let fails = !matches!(real.code, Some(0 | 1));
            let differences = rehearsal.differences();
            assert_eq!(
                differences.contains(name),
                fails,
                "{name} with {logins:?}:\n{differences}\n{}",
                real.combined_output()
            );
            failures += usize::from(fails);
        }
    }
    // The cases must include a command that fails, or the warning was never tested.
    assert!(failures > 0, "every command works in production");
}
