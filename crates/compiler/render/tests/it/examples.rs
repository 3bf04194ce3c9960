//! Renders every example and every starter spec for every available server: the server starts with the files, and
//! then matches the spec.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::net::SocketAddrV4;
use std::path::{Path, PathBuf};

use cachewright_model::{Deployment, Model, Setting, Topology, User};
use cachewright_servers::catalog;
use cachewright_servers::text::acl::{AclRule, write_rule};
use cachewright_test_fleets::compare;
use cachewright_test_fleets::failover::fail_over;
use cachewright_test_fleets::local_fleet::{ADMIN, LocalFleet, LocalFleetError, loopback, with_admin_login};
use cachewright_test_fleets::passwords::Passwords;
use cachewright_test_fleets::spec_files::SpecFiles;
use cachewright_test_servers::files::repo_path;
use cachewright_test_servers::fleet::sentinel_master_field;
use cachewright_test_servers::port::Port;
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::sampling::is_exhaustive;
use cachewright_test_servers::servers::{Engine, Server, Servers, Version, in_parallel};

const EXAMPLES: [&str; 9] = [
    "examples/minimal.toml",
    "examples/local/local.toml",
    "examples/shop/staging.toml",
    "examples/shop/production.toml",
    "templates/init/standalone.toml",
    "templates/init/replicated.toml",
    "templates/init/sentinel.toml",
    "templates/init/cluster.toml",
    "templates/init/memcached.toml",
];

/// Passwords that formats and shells often break.
const ODD_PASSWORDS: [&str; 11] = [
    "plain",
    "two words",
    "it's",
    "a \"quoted\" one",
    "#hash",
    "back\\slash\\n",
    "pässwörd-密码",
    "$HOME `id` ${X}",
    " edges ",
    "line\nbreak",
    "tab\tand\x01control",
];

/// What was started and compared on one server version.
#[derive(Debug, Default)]
struct Stats {
    files: usize,
    settings: usize,
    users: usize,
    refused: Vec<String>,
}

/// A spec of the repository, adapted to a server and this machine with an additional layer.
struct LocalExample {
    spec_files: SpecFiles,
    spec_path: PathBuf,
    _ports: Vec<Port>,
}

/// Adapts an example to `server` and this machine, with a layer that extends it. The layer gives the hosts loopback
/// addresses and the deployments free ports, and adds an admin user for the test. `extra_lines` are appended to it.
fn localize(example: &str, server: &Server, extra_lines: impl Fn(&Model) -> String) -> LocalExample {
    let Version(major, minor, _) = server.version;
    let spec_files = SpecFiles {
        engine_and_version: Some((server.engine.name(), format!("{major}.{minor}"))),
        ..SpecFiles::default()
    };
    let example = repo_path(example);
    let model = spec_files.compile(&example).model.expect("a model");
    let mut ports = Vec::new();
    let mut layer = format!(
        "format = 1\nname = \"moved\"\nextends = [\"{}\"]\n[hosts]\n",
        example.file_name().unwrap().to_string_lossy()
    );
    for (index, host) in model.hosts.iter().enumerate() {
        writeln!(layer, "{} = {{ address = \"127.0.0.{}\" }}", host.name.value, index + 2).unwrap();
    }
    // Every deployment has its own range of ports on all hosts.
    let mut reserve_ports = |count: usize| {
        // `true` also reserves the ports of the cluster bus.
        let range = Port::reserve_range(count.max(1), true);
        let first = range[0].number();
        ports.extend(range);
        first
    };
    let build_key = build_key(server);
    for deployment in model.servers() {
        let engine = deployment.target.engine;
        let name = &deployment.name.value;
        writeln!(layer, "[{engine}.{name}]\nport = {}\n{build_key}", reserve_ports(deployment.nodes.len()))
            .unwrap();
        // The certificates of an example do not exist here.
        if deployment.tls.is_some() {
            layer.push_str("unset = [\"tls\"]\n");
        }
        if !deployment.users.is_empty() {
            writeln!(layer, "{}", admin_table(deployment)).unwrap();
        }
        // With other ports, nodes on the same host have other names.
        let nodes = deployment.spec.nodes.entries().map(|entry| &entry.name.value);
        let renamed: Vec<String> =
            nodes.filter(|name| name.starts_with("laptop-")).map(|name| format!("{name:?}")).collect();
        if !renamed.is_empty() {
            writeln!(layer, "[{engine}.{name}.nodes]\nunset = [{}]", renamed.join(", ")).unwrap();
        }
    }
    for set in model.sentinel_sets() {
        writeln!(
            layer,
            "[sentinels.{}]\nport = {}\n{build_key}",
            set.name.value,
            reserve_ports(set.nodes.len())
        )
        .unwrap();
        // Sentinels have users since 6.2.
        if set.spec.observer.is_some() && server.version < Version(6, 2, 0) {
            layer.push_str("unset = [\"observer\"]\n");
        }
    }
    for deployment in model.memcached() {
        let port = reserve_ports(deployment.nodes.len());
        writeln!(layer, "[memcached.{}]\nport = {port}", deployment.name.value).unwrap();
        // Nor does its file of passwords.
        if deployment.observer.is_some() {
            layer.push_str("unset = [\"observer\", \"config.auth-file\"]\n");
        }
    }
    layer.push_str(&extra_lines(&model));
    let top = example.with_file_name("moved.toml");
    LocalExample { spec_files: spec_files.with_file(&top, layer), spec_path: top, _ports: ports }
}

fn admin_table(deployment: &Deployment) -> String {
    let engine = deployment.target.engine;
    let name = &deployment.name.value;
    format!("[{engine}.{name}.users.{ADMIN}]\npassword = [{{ env = \"ADMIN\" }}]\nrules = \"~* +@all\"")
}

/// The `build` key that describes the server.
fn build_key(server: &Server) -> String {
    if !server.engine.is_redis_like() {
        return String::new();
    }
    let tls = server.has_tls();
    format!("build = {{ tls = {tls}, defrag = false, systemd = false }}")
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn every_example_starts_on_every_server() {
    let mut refused = 0;
    for server in Servers::supported() {
        let mut stats = Stats::default();
        for example in EXAMPLES {
            let local = localize(example, server, |_| String::new());
            // With the secrets in the files, and without them.
            for passwords in [Some(Passwords::default()), None] {
                match LocalFleet::render(&local.spec_files, &local.spec_path, passwords) {
                    Ok(fleet) => start_and_compare_nodes(&fleet, server, &mut stats),
                    Err(reason) => stats.refused.push(format!("{example}: {reason}")),
                }
            }
        }
        println!(
            "{server}: {} files started, {} settings and {} users compared, {} specs refused",
            stats.files,
            stats.settings,
            stats.users,
            stats.refused.len()
        );
        stats.refused.iter().for_each(|details| println!("{details}"));
        refused += stats.refused.len();
    }
    assert_eq!(refused, 0, "every example uses only what all versions have");
}

/// Some versions are only known from their release notes. Their files must work on the nearest available version.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_newest_versions_start_on_the_nearest_server() {
    for (engine, known) in
        [(Engine::Redis, catalog::Engine::Redis), (Engine::Valkey, catalog::Engine::Valkey)]
    {
        let server = Servers::by_engine(engine).last().unwrap();
        let version = catalog::supported_minors(known).last().unwrap().range;
        let port = Port::reserve();
        let spec = format!(
            "format = 1\nname = \"newest\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n[{known}.s]\n\
             version = \"{version}\"\ntopology = \"standalone\"\nhosts = [\"a\"]\nport = {}\n{}\n\
             [{known}.s.users.{ADMIN}]\npassword = [{{ env = \"ADMIN\" }}]\nrules = \"~* +@all\"\n",
            port.number(),
            build_key(server)
        );
        let top = repo_path("examples/newest.toml");
        let fleet =
            LocalFleet::render(&SpecFiles::default().with_file(&top, spec), &top, Some(Passwords::default()))
                .unwrap();
        let deployment = &fleet.model.deployments[0];
        with_admin_login(fleet.launch(server, deployment, &deployment.nodes[0]), &fleet, deployment).start();
        println!("{server} runs what is rendered for {version}");
    }
}

/// Starts the nodes of a fleet that the server supports, and compares them if there is a login.
fn start_and_compare_nodes(fleet: &LocalFleet, server: &Server, stats: &mut Stats) {
    if !server.engine.is_redis_like() {
        for deployment in fleet.model.memcached() {
            start_memcached(fleet, server, deployment, stats);
        }
        return;
    }
    // The nodes of a deployment are nearly the same, so a short run only starts one.
    let max_nodes = if is_exhaustive() { usize::MAX } else { 1 };
    for deployment in fleet.model.servers() {
        for node in deployment.nodes.iter().take(max_nodes) {
            let instance =
                with_admin_login(fleet.launch(server, deployment, node), fleet, deployment).start();
            // redis.conf, and users.acl if there are users.
            stats.files += 1 + usize::from(!deployment.users.is_empty());
            // Without secrets, users.acl has no passwords, so the test cannot log in to compare anything.
            if fleet.passwords.is_none() && !deployment.users.is_empty() {
                assert_requires_auth(&instance);
                continue;
            }
            let compared =
                compare::config(&instance, &fleet.model, deployment, node, fleet.passwords.as_ref());
            assert_eq!(compared.mismatches, [""; 0], "{server}, {} {}", deployment.name.value, node.id);
            stats.settings += compared.rows;
            if let Some(passwords) = &fleet.passwords {
                stats.users += compare_users(&instance, deployment, passwords);
            }
        }
    }
    for set in fleet.model.sentinel_sets() {
        for node in set.nodes.iter().take(max_nodes) {
            let launch = fleet.launch_sentinel(server, set, node);
            let password = node.config.setting("requirepass").and_then(Setting::secret);
            let launch = match (password, &fleet.passwords) {
                (Some(secret), Some(all)) => launch.login(None, &all.value(secret)),
                _ => launch,
            };
            let sentinel = launch.start();
            stats.files += 1;
            // Its users.acl has no passwords yet.
            if password.is_some() && fleet.passwords.is_none() && !set.users.is_empty() {
                assert_requires_auth(&sentinel);
                continue;
            }
            stats.settings += compare_monitors(&sentinel, fleet, set);
        }
    }
}

/// Asserts that the server refuses commands without a login.
fn assert_requires_auth(instance: &RunningServer) {
    let error = instance.try_command(&["PING"]).unwrap_err();
    assert_eq!(error.code(), Some("NOAUTH"), "{}: {error}", instance.server());
}

/// Asserts that `ACL LIST` has the declared users with their passwords and permissions, and that each enabled one can
/// log in. Returns the number of users.
fn compare_users(instance: &RunningServer, deployment: &Deployment, passwords: &Passwords) -> usize {
    if deployment.users.is_empty() {
        return 0;
    }
    let server = instance.server();
    let listed = acl_list(instance);
    let names: BTreeSet<&str> = deployment.users.iter().map(|user| user.name.value.as_str()).collect();
    assert_eq!(listed.keys().map(String::as_str).collect::<BTreeSet<_>>(), names, "{server}");
    for user in deployment.users.iter() {
        let name = &user.name.value;
        let expected = expected_user(instance, user, passwords);
        if server.version < Version(7, 0, 0) {
            // These versions generate rules from the permissions, in the order of a hash table that may be growing.
            assert_eq!(words(&listed[name]), words(&expected), "{server}, user {name}");
        } else {
            assert_eq!(listed[name], expected, "{server}, user {name}");
        }
        for password in user.password_references() {
            let login = format!("{name}: {:?}", password.value);
            let reply = instance.try_command(&["AUTH", name, &passwords.value(&password.value.secret)]);
            assert_eq!(reply.is_ok(), user.rules[0].value == AclRule::On, "{server}, {login}: {reply:?}");
        }
    }
    assert!(
        deployment
            .users
            .iter()
            .any(|user| { user.name.value == "default" && user.rules[0].value == AclRule::Off })
    );
    let anonymous = std::net::TcpStream::connect(instance.socket_addr()).unwrap();
    assert!(ping(anonymous).starts_with("-NOAUTH"), "{server}: the default user is off");
    deployment.users.len()
}

fn ping(mut stream: std::net::TcpStream) -> String {
    use std::io::{Read as _, Write as _};

    stream.write_all(b"PING\r\n").unwrap();
    let mut reply = [0; 128];
    let length = stream.read(&mut reply).unwrap();
    String::from_utf8_lossy(&reply[..length]).into_owned()
}

fn words(text: &str) -> BTreeSet<&str> {
    text.split(' ').collect()
}

/// ACL LIST by name. `sanitize-payload` is removed, because it depends on how a user was created and is also the
/// default.
fn acl_list(instance: &RunningServer) -> BTreeMap<String, String> {
    let lines: Vec<String> = redis::from_redis_value(instance.command(&["ACL", "LIST"])).unwrap();
    let split = |line: String| {
        let (name, rest) = line.strip_prefix("user ").unwrap().split_once(' ').unwrap();
        (name.to_owned(), rest.replace(" sanitize-payload", ""))
    };
    lines.into_iter().map(split).collect()
}

/// The expected `ACL LIST` entry: that of a temporary user with the same rules and passwords.
fn expected_user(instance: &RunningServer, user: &User, passwords: &Passwords) -> String {
    const PROBE: &str = "cachewright-probe";
    let mut command = redis::cmd("ACL");
    command.arg("SETUSER").arg(PROBE);
    for rule in &user.rules {
        command.arg(write_rule(&rule.value).unwrap());
    }
    for password in user.password_references() {
        command.arg(format!(">{}", passwords.value(&password.value.secret)));
    }
    command.query::<()>(&mut instance.connect().unwrap()).unwrap();
    let listed = acl_list(instance).remove(PROBE).unwrap();
    instance.command(&["ACL", "DELUSER", PROBE]);
    listed
}

/// Asserts that `SENTINEL MASTER` matches each monitored deployment. Returns the number of compared fields.
fn compare_monitors(sentinel: &RunningServer, fleet: &LocalFleet, set: &Deployment) -> usize {
    let mut compared = 0;
    for deployment in fleet.model.servers() {
        let Topology::Sentinel { primary, monitor } = &deployment.topology else { continue };
        assert_eq!(monitor.sentinel_set.value, set.name.value);
        let node = &deployment.nodes[*primary];
        let mut expected = vec![
            ("ip".to_owned(), fleet.model.host(node.host).address.value.clone()),
            ("port".to_owned(), node.port.to_string()),
            ("quorum".to_owned(), monitor.quorum.value.to_string()),
        ];
        for setting in monitor.settings.list() {
            if let [line] = &*setting.words
                && let [value] = line.as_slice()
            {
                expected.push((setting.name.clone(), value.clone()));
            }
        }
        for (field, value) in expected {
            let shown = sentinel_master_field(sentinel, &monitor.master_name, &field);
            assert_eq!(shown, Some(value), "{}: {field} of {}", sentinel.server(), monitor.master_name);
            compared += 1;
        }
    }
    compared
}

/// Starts every memcached of a deployment with its rendered arguments, and compares `stats settings`.
fn start_memcached(fleet: &LocalFleet, server: &Server, deployment: &Deployment, stats: &mut Stats) {
    let version = server.catalog_version();
    for node in &deployment.nodes {
        let name = &deployment.name.value;
        let argv = &fleet.artifact(name, &node.id.0, "memcached.argv").bytes;
        let arguments: Vec<String> =
            String::from_utf8(argv.to_vec()).unwrap().lines().map(str::to_owned).collect();
        let address = loopback(&fleet.model.host(node.host).address.value);
        let instance =
            server.launch().only_args(arguments).listening_at(SocketAddrV4::new(address, node.port)).start();
        stats.files += 1;
        let lines = instance.memcached_command("stats settings");
        let shown: BTreeMap<&str, &str> =
            lines.iter().filter_map(|line| line.strip_prefix("STAT ")?.split_once(' ')).collect();
        for (name, value) in node.config.settings.own.arguments() {
            let facts = catalog::memcached::option(name).and_then(|known| known.at(version));
            let Some(stat) = facts.and_then(|facts| facts.stat) else { continue };
            let Some(expected) = expected_stat_value(name, value) else { continue };
            assert_eq!(shown.get(stat.name), Some(&expected.as_str()), "{server}: {name}");
            stats.settings += 1;
        }
    }
}

/// What `stats settings` prints for the options of our examples.
fn expected_stat_value(name: &str, value: Option<&str>) -> Option<String> {
    let value = value?;
    match name {
        "memory-limit" => Some((value.parse::<u64>().ok()? << 20).to_string()),
        "max-item-size" => {
            let size = value.strip_suffix('m').map(|size| size.parse::<u64>().unwrap() << 20);
            Some(size.map_or_else(|| value.to_owned(), |size| size.to_string()))
        }
        "port" | "threads" | "conn-limit" | "listen" => Some(value.to_owned()),
        _ => None,
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn odd_passwords_work_exactly_or_are_rejected_clearly() {
    let users = format!("users.{ADMIN} = {{ password = [{{ env = \"P\" }}], rules = \"~* +@all\" }}");
    // A password that is rejected for `requirepass` may be valid for an ACL user, so test them separately.
    let logins = [(None, "replication = { password = { env = \"P\" } }"), (Some(ADMIN), users.as_str())];
    for server in Servers::redis_and_valkey() {
        // Characters of `requirepass` that these servers lose when they rewrite their files.
        let mangled: &[char] = match (server.engine, server.version) {
            (Engine::Redis, Version(6, 0, _)) => &[' ', '\'', '"', '\n', '\t'],
            (Engine::Valkey, Version(8, 1, 0 | 1)) => &['"', '\\'],
            _ => &[],
        };
        for (user, login) in logins {
            for password in ODD_PASSWORDS {
                // An ACL user's password is written as a hash, so any password works.
                let expected = user.is_some() || !password.contains(mangled);
                assert_eq!(
                    password_works(server, user, login, password),
                    expected,
                    "{server}, {user:?}: {password:?}"
                );
            }
        }
        println!("{server}: odd passwords work");
    }
}

/// Whether a password can be rendered. If so, the server must accept it for `user`. `login` is the line of the spec
/// that uses the password.
fn password_works(server: &Server, user: Option<&str>, login: &str, password: &str) -> bool {
    let engine = server.engine.name();
    let port = Port::reserve();
    let Version(major, minor, _) = server.version;
    let text = format!(
        "format = 1\nname = \"odd\"\n[hosts]\nh = {{ address = \"127.0.0.1\" }}\n\
         [{engine}.odd]\nversion = \"{major}.{minor}\"\ntopology = \"standalone\"\nhosts = [\"h\"]\n\
         port = {}\n{}\n{login}\n",
        port.number(),
        build_key(server),
    );
    let spec = Path::new("odd.toml");
    let passwords = Passwords { fixed_value: Some(password.to_owned()) };
    let fleet = match LocalFleet::render(
        &SpecFiles::default().with_file(spec, text),
        spec,
        Some(passwords.clone()),
    ) {
        Ok(fleet) => fleet,
        Err(LocalFleetError::Render(reason)) => {
            assert!(!reason.contains(password) || password == "plain", "a secret in a message: {reason}");
            return false;
        }
        Err(LocalFleetError::Diagnostics(reason)) => panic!("{reason}"),
    };
    let deployment = &fleet.model.deployments[0];
    let node = &deployment.nodes[0];
    let instance = fleet.launch(server, deployment, node).login(user, password).start();
    let compared = compare::config(&instance, &fleet.model, deployment, node, Some(&passwords));
    assert_eq!(compared.mismatches, [""; 0], "{server}, {password:?}");
    true
}

/// The servers on which the Sentinel failover is tested.
fn failover_test_servers() -> Vec<&'static Server> {
    Servers::get_each(&[
        (Engine::Redis, "6.2"),
        (Engine::Redis, "7.0"),
        (Engine::Redis, "8.0"),
        (Engine::Valkey, "8.0"),
    ])
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_local_sentinel_set_fails_over() {
    in_parallel(failover_test_servers(), |server| {
        let engine = server.engine.name();
        let local = localize("examples/local/local.toml", server, |_| {
            format!(
                "[{engine}.sessions.config]\nrepl-diskless-sync-delay = 0\n\
                 [{engine}.sessions.replication]\nuser = \"replica\"\npassword = {{ env = \"REPLICA\" }}\n\
                 [sentinels.main.auth]\nuser = \"sentinel\"\npassword = {{ env = \"SENTINEL\" }}\n\
                 [{engine}.sessions.users.{ADMIN}]\npassword = [{{ env = \"ADMIN\" }}]\nrules = \"~* +@all\"\n"
            )
        });
        let fleet = LocalFleet::render(&local.spec_files, &local.spec_path, Some(Passwords::default()))
            .unwrap_or_else(|reason| panic!("{server}: {reason}"));
        fail_over(&fleet, server, "sessions");
        println!("{server}: a sentinel set failed over");
    });
}
