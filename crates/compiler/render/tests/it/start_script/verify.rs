//! Checks that a server has the expected settings, users, role and file modes after start.sh has started it.
//!
//! The expected state is not written down. It is what a second server reports after a first start with the same spec.
//! A `generation` counts the password rotations, and an `index` selects one of the two nodes.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt;
use std::sync::{Arc, Mutex, OnceLock};

use cachewright_test_servers::files::sha256;
use cachewright_test_servers::running_server::RunningServer;

use super::testbed::{AuthMode, SECRETS, SpecState, Testbed};

/// ACL LIST with sorted lines and words, because servers before 8.0 print commands in their own order.
pub(crate) type Users = Vec<String>;

type Outcome = Result<(), String>;

/// Directives to ignore: the role belongs to the server, and the port differs between testbeds.
const IGNORED: [&str; 3] = ["replicaof", "slaveof", "port"];

/// The reported state of a server.
#[derive(Debug, Clone)]
pub(crate) struct Observed {
    pub(crate) settings: BTreeMap<String, String>,
    pub(crate) users: Users,
}

pub(crate) fn users(instance: &RunningServer) -> Users {
    let lines: Vec<String> = redis::from_redis_value(instance.command(&["ACL", "LIST"])).unwrap();
    let sorted = |line: String| {
        let mut words: Vec<&str> = line.split(' ').collect();
        // `user NAME` stays in front.
        words[2..].sort_unstable();
        words.join(" ")
    };
    let mut users: Users = lines.into_iter().map(sorted).collect();
    users.sort();
    users
}

/// What a server reports after its first start with this variant of the spec, with the directories and passwords of
/// `testbed`.
pub(crate) fn first_start_state(
    testbed: &Testbed,
    state: SpecState,
    generation: u32,
    index: usize,
) -> Observed {
    // Each variant is started only once, on a testbed of its own. The cached state has placeholders for the passwords
    // and directories, which are then replaced with those of `testbed`.
    type Key = (String, AuthMode, SpecState);
    type Cell = Arc<OnceLock<[Observed; 2]>>;
    static FRESH: Mutex<BTreeMap<Key, Cell>> = Mutex::new(BTreeMap::new());
    let key = (testbed.server.to_string(), testbed.auth, state);
    let cell = FRESH.lock().unwrap().entry(key).or_default().clone();
    let observed = cell.get_or_init(|| {
        let mut testbed = Testbed::new(testbed.server, testbed.auth);
        testbed.install(state);
        testbed.install_secrets(0);
        [start_fresh(&testbed, 0), start_fresh(&testbed, 1)]
    });
    let placeholders = placeholders(testbed, generation);
    observed[index].map(|text| {
        // Most values have no placeholder.
        if !text.contains('<') {
            return text.to_owned();
        }
        placeholders.iter().fold(text.to_owned(), |text, (value, name)| text.replace(name, value))
    })
}

impl Observed {
    fn map(&self, change: impl Fn(&str) -> String) -> Observed {
        Observed {
            settings: self.settings.iter().map(|(name, value)| (name.clone(), change(value))).collect(),
            users: self.users.iter().map(|line| change(line)).collect(),
        }
    }
}

/// Starts a node for the first time, and returns its state with placeholders for the passwords and directories.
fn start_fresh(testbed: &Testbed, index: usize) -> Observed {
    let (user, name) = match testbed.auth {
        AuthMode::Users => (Some("admin"), "ADMIN_PASSWORD"),
        AuthMode::Password => (None, "REPLICA_PASSWORD"),
    };
    let socket = std::net::SocketAddrV4::new(std::net::Ipv4Addr::LOCALHOST, testbed.ports[index].number());
    let launch =
        testbed.server.launch().via_script(testbed.rendered_dir(index).join("start.sh")).listening_at(socket);
    let instance = launch.login(user, &testbed.secret(name, 0)).start();
    let observed = Observed { settings: instance.config_get_all(), users: users(&instance) };
    let placeholders = placeholders(testbed, 0);
    observed.map(|text| {
        placeholders.iter().fold(text.to_owned(), |text, (value, name)| text.replace(value, name))
    })
}

/// Passwords and directories of a testbed, with their placeholders.
fn placeholders(testbed: &Testbed, generation: u32) -> Vec<(String, String)> {
    let mut placeholders = Vec::new();
    for name in SECRETS {
        let secret = testbed.secret(name, generation);
        placeholders.push((sha256(&secret), format!("<hash of {name}>")));
        placeholders.push((secret, format!("<{name}>")));
    }
    placeholders.push((testbed.root.path().display().to_string(), "<root>".into()));
    for index in 0..testbed.ports.len() {
        placeholders.push((testbed.node_name(index), format!("<node {index}>")));
    }
    placeholders
}

pub(crate) fn same_settings(
    expected: &BTreeMap<String, String>,
    found: &BTreeMap<String, String>,
) -> Outcome {
    let names: std::collections::BTreeSet<&String> = expected.keys().chain(found.keys()).collect();
    let mut errors = Vec::new();
    for name in names {
        if !IGNORED.contains(&name.as_str()) && expected.get(name) != found.get(name) {
            errors.push(format!("{name} is {:?} instead of {:?}", found.get(name), expected.get(name)));
        }
    }
    errors.is_empty().ok_or_else(|| errors.join(", "))
}

/// Checks that the server replicates from `primary_port`, or is a primary if that is `None`.
pub(crate) fn role(instance: &RunningServer, primary_port: Option<u16>) -> Outcome {
    let is_replica = instance.info_field("role").as_deref() == Some("slave");
    let port = instance.info_field("master_port").and_then(|port| port.parse().ok());
    if is_replica == primary_port.is_some() && port == primary_port {
        return Ok(());
    }
    Err(format!("it replicates from {port:?} instead of {primary_port:?}"))
}

/// The current passwords work, and the old ones do not.
pub(crate) fn passwords(testbed: &Testbed, instance: &RunningServer, generation: u32) -> Outcome {
    let tried: &[(&str, &str)] = match testbed.auth {
        AuthMode::Users => &[("admin", SECRETS[0]), ("app", SECRETS[1]), ("replica", SECRETS[2])],
        AuthMode::Password => &[("default", SECRETS[2])],
    };
    for (user, name) in tried {
        for (age, works) in [(0, true), (1, false)] {
            let secret = testbed.secret(name, generation - age);
            let reply = instance.try_command(&["AUTH", user, &secret]);
            if reply.is_ok() != works {
                return Err(format!("{user} with a password {age} rotations old: {reply:?}"));
            }
        }
    }
    Ok(())
}

/// Checks that the data directory and its files are private, that start.sh left no staging directory (`.start.*`),
/// and that the working file exists.
pub(crate) fn file_modes(testbed: &Testbed, index: usize) -> Outcome {
    let data = testbed.data_dir(index);
    let mut errors = Vec::new();
    let mut check = |path: &std::path::Path, is_good: &dyn Fn(u32) -> bool| match std::fs::metadata(path) {
        Ok(found) => {
            let mode = found.permissions().mode() & 0o777;
            if !is_good(mode) {
                errors.push(format!("{mode:o} {}", path.display()));
            }
        }
        // Replicas create and remove snapshots from their primary.
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
        Err(error) => errors.push(format!("{}: {error}", path.display())),
    };
    check(&data, &|mode| mode == 0o700);
    for entry in std::fs::read_dir(&data).unwrap() {
        let path = entry.unwrap().path();
        let is_leftover = path.file_name().unwrap().to_string_lossy().starts_with(".start.");
        let is_dir = path.is_dir();
        check(&path, &|mode| !is_leftover && (is_dir || mode == 0o600));
    }
    if !testbed.working_file(index).is_file() {
        errors.push("no working file".into());
    }
    errors.is_empty().ok_or_else(|| errors.join(", "))
}
