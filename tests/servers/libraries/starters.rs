//! Stock client libraries connect to each starter with what `up` prints, and work again after a rolling restart.

use cachewright_test_servers::sampling::is_exhaustive;
use cachewright_test_servers::servers::{Engine, Servers};
use cachewright_test_servers::tools::run_successfully;
use cachewright_test_servers::wait::{HANG_TIMEOUT, try_until};

use crate::support::local_dir::LocalDir;
use crate::support::site::Topology;
use crate::support::stock::{StockClient, Target};

/// The argument of `init`, the topology, the deployment, and the prefix of the user's keys.
type Starter = (&'static str, Topology, &'static str, &'static str);

const STARTERS: [Starter; 5] = [
    ("standalone", Topology::Standalone, "sessions", "session:"),
    ("replicated", Topology::Replicated, "catalog", "catalog:"),
    ("sentinel", Topology::Sentinel, "sessions", "session:"),
    ("valkey", Topology::Sentinel, "sessions", "session:"),
    ("cluster", Topology::Cluster, "catalog", "catalog:"),
];
/// The packaged versions of these libraries do not support Sentinel.
const WITHOUT_SENTINEL: [&str; 2] = ["glide.py", "node_redis.js"];

/// What `up` has printed, and the directory with the secrets that it names.
struct Printed<'a> {
    text: String,
    dir: &'a LocalDir,
}

impl Printed<'_> {
    /// The words after a label at the start of a line. Empty if no line has it.
    fn words(&self, label: &str) -> Vec<String> {
        let row = self.text.lines().rev().find_map(|line| line.strip_prefix(label)).unwrap_or_default();
        row.split_whitespace().map(|word| word.trim_end_matches(',').to_owned()).collect()
    }

    fn secret(&self, name: &str) -> String {
        std::fs::read_to_string(self.dir.path().join("starter/secrets").join(name)).unwrap()
    }

    fn target(&self, topology: Topology, key_prefix: &str) -> Target {
        let user = self.words("  user ");
        Target {
            topology,
            addresses: ["  address ", "  primary ", "  sentinels ", "  or without TLS "]
                .map(|label| self.words(label))
                .concat(),
            master_name: self.words("  master name ").concat(),
            sentinel_password: self.words("  sentinel password ").last().map(|name| self.secret(name)),
            password: self.secret(user.last().unwrap()),
            user: user[0].clone(),
            key_prefix: key_prefix.to_owned(),
        }
    }

    /// Checks the servers, and the sentinels if there are any.
    fn assert_nothing_refused(&self, deployment: &str) {
        let mut servers = self.words("  or without TLS ");
        if servers.is_empty() {
            servers = self.words(&format!("{deployment}: "));
        }
        assert!(!servers.is_empty(), "{}", self.text);
        let admin = format!("{}_ADMIN_PASSWORD", deployment.to_uppercase());
        for (addresses, user, secret) in [
            (servers, "admin", admin.as_str()),
            (self.words("  sentinels "), "sentinel", "SENTINEL_PASSWORD"),
        ] {
            for address in addresses {
                let url = format!("redis://{user}:{}@{address}", self.secret(secret));
                let log = redis::cmd("ACL")
                    .arg("LOG")
                    .query::<Vec<redis::Value>>(&mut redis::Client::open(url).unwrap());
                assert_eq!(log.unwrap(), []);
            }
        }
    }
}

/// Waits for two good rounds in a row, or returns the last error.
///
/// A busy machine can fail any round: GLIDE gives up after 250 ms, and redis-rb after a second. The retries hide no
/// refused command, because that stays in the ACL log.
fn wait_until_working(client: &mut StockClient) -> Result<(), String> {
    let mut result = Ok(());
    try_until(HANG_TIMEOUT, || {
        result = client.round().and_then(|()| client.round());
        result.is_ok().then_some(())
    });
    result
}

fn assert_libraries_work((starter, topology, deployment, key_prefix): Starter, scripts: &[&'static str]) {
    let server = if starter == "valkey" {
        Servers::get(Engine::Valkey, "9.0")
    } else {
        Servers::get(Engine::Redis, "7.2")
    };
    let dir = LocalDir::new("starter");
    // `init` names a spec after its directory.
    let project = dir.path().join("projects/starter");
    std::fs::create_dir_all(&project).unwrap();
    let run = |args: &[&str]| run_successfully(dir.cachewright(server).current_dir(&project).args(args));
    run(&["init", starter]);
    let printed = Printed { text: run(&["up"]), dir: &dir };
    let target = printed.target(topology, key_prefix);

    let scripts =
        scripts.iter().filter(|script| topology != Topology::Sentinel || !WITHOUT_SENTINEL.contains(script));
    let mut clients: Vec<_> = scripts.map(|script| StockClient::start(script, &target)).collect();
    for client in &mut clients {
        assert_eq!(wait_until_working(client), Ok(()), "{} with {starter}", client.script);
    }
    printed.assert_nothing_refused(deployment);

    let restart = run(&["apply", "--local", "--restart", "--yes", "--accept=downtime,data-loss"]);
    assert!(!restart.contains("Applications connect"), "{restart}");
    for mut client in clients {
        // phpredis 6.2.0 can crash after a change of roles in a cluster. PHP mostly has a client for each request.
        if client.script == "phpredis.php" && topology == Topology::Cluster {
            client = StockClient::start(client.script, &target);
        }
        let result = wait_until_working(&mut client);
        assert_eq!(result, Ok(()), "{} with {starter}, after the restart", client.script);
    }
    printed.assert_nothing_refused(deployment);
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn python_libraries_work() {
    // In these two, the client has to find the primary by itself.
    let sample = ["sentinel", "cluster"];
    for starter in STARTERS.into_iter().filter(|(name, ..)| is_exhaustive() || sample.contains(name)) {
        assert_libraries_work(starter, &["redis_py.py", "glide.py"]);
    }
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_node_php_and_ruby_libraries_work() {
    for starter in STARTERS {
        assert_libraries_work(starter, &["node_redis.js", "phpredis.php", "predis.php", "redis_rb.rb"]);
    }
}
