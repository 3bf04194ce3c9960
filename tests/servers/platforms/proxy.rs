//! Runs the rendered haproxy.cfg in Debian's HAProxy, under a redis-py that only has a host and a port.

use std::process::Command;
use std::time::SystemTime;

use cachewright_test_servers::files::{tree, write};
use cachewright_test_servers::port::Port;
use cachewright_test_servers::servers::{Engine, Server, Servers};
use cachewright_test_servers::tools::{Background, tool};
use cachewright_test_servers::wait::{TIMEOUT, try_until, until};
use redis::{Connection, InfoDict, RedisResult};
use serde_json::json;
use tempfile::TempDir;

use super::stock_writer::StockWriter;
use crate::apply::dead_primary::pause_writes;
use crate::support::cli::{cachewright, capture};
use crate::support::site::{SENTINELS, Site, Spec, TlsPorts, Topology};

/// It has all that is special in the inline protocol, in a file of HAProxy, or in a shell.
const ODD_PASSWORD: &str = "a b\"c'd\\e$f%[g]#h,é";

/// A Sentinel set with its proxy, as `up` runs them.
struct Proxied {
    site: Site,
    address: String,
}

impl Proxied {
    fn up(server: &'static Server, tls: Option<TlsPorts>, down_after: u32) -> Self {
        let mut spec = Spec::new(server, Topology::Sentinel);
        spec.sentinel_options = ", failover-timeout = 5000, proxy.password.env = \"PROXY\"";
        spec.down_after = down_after;
        spec.persists = true;
        spec.tls = tls;
        let site = Site::new(spec, None);
        write(&site.path("site/secrets/PROXY"), ODD_PASSWORD.as_bytes(), 0o600);
        // `up` finds it in `PATH`.
        tool("haproxy");
        let printed = site.succeed(&["up"]);
        let address = printed.lines().find_map(|line| line.strip_prefix("cache-primary: ")).unwrap();
        assert!(printed.contains(&format!("or only the proxy  {address}")), "{printed}");
        until("`drift` names what it cannot read", || {
            site.run(&["drift"]).out.contains("proxy not compared")
        });
        Proxied { address: address.to_owned(), site }
    }

    fn writer(&self) -> StockWriter {
        let (host, port) = self.address.split_once(':').unwrap();
        // Without a timeout, only the proxy can get it away from a frozen server.
        let mut server = json!({
            "host": host, "port": port, "username": "app", "password": self.site.app().password, "socket_timeout": null,
        });
        if self.site.spec.tls.is_some() {
            server["ssl"] = true.into();
            for (key, name) in [("ca_certs", "ca.pem"), ("certfile", "server.pem"), ("keyfile", "server.key")]
            {
                server[format!("ssl_{key}")] = json!(self.site.path("site/tls").join(name));
            }
        }
        StockWriter::start(&json!({ "server": server }))
    }

    /// A connection through the proxy that has reached the primary.
    fn connect(&self) -> Connection {
        let mut connection = None;
        until("the proxy leads to a primary", || {
            connection = self.site.app().connect(&self.address, true).ok();
            connection.as_mut().is_some_and(|connection| set(connection).is_ok())
        });
        connection.unwrap()
    }

    /// The node that all sentinels name, once it has both replicas.
    fn settled_primary(&self) -> String {
        let mut primary = None;
        until("the set is healthy", || {
            let mut nodes = self.site.addresses("cache").into_keys();
            primary =
                nodes.find(|node| self.is_named(node) && self.site.info(node, "connected_slaves") == "2");
            primary.is_some() && self.site.run(&["drift"]).code == Some(0)
        });
        primary.unwrap()
    }

    fn is_named(&self, node: &str) -> bool {
        self.site.addresses(SENTINELS).keys().all(|sentinel| {
            let mut question = redis::cmd("SENTINEL");
            question.arg(&["get-master-addr-by-name", "cache"]);
            let reply: Vec<String> =
                question.query(&mut self.site.connect_sentinel(sentinel).unwrap()).unwrap();
            reply.join(":") == self.site.addresses("cache")[node]
        })
    }

    /// Waits for two more rounds of checks on a server.
    fn wait_for_checks(&self, node: &str) {
        let mut connection = self.site.connect(node);
        let mut count = || {
            let info: InfoDict = redis::cmd("INFO").query(&mut connection).unwrap();
            info.get::<u64>("total_connections_received").unwrap()
        };
        let before = count();
        until("the proxy has checked again", || count() > before + 2);
    }
}

fn set(connection: &mut Connection) -> RedisResult<()> {
    redis::cmd("SET").arg(&["key", "value"]).exec(connection)
}

fn newest_redis() -> &'static Server {
    Servers::get(Engine::Redis, "8.8")
}

#[test]
#[ignore = "needs real servers: run scripts/test"]
fn the_proxy_follows_a_switchover_and_outlasts_the_sentinels() {
    let proxied = Proxied::up(newest_redis(), None, 15_000);
    let site = &proxied.site;
    let mut writer = proxied.writer();
    site.succeed(&["failover", "cache", "--to", "h2", "--yes"]);
    writer.assert_nothing_lost();

    // Neither a second `up` nor a primary that misses its checks may close a connection.
    let mut open = proxied.connect();
    site.succeed(&["up"]);
    site.signal("h2", "STOP");
    let log = site.path("site/proxies/cache-primary.service.log");
    until("a check times out", || std::fs::read_to_string(&log).unwrap().contains("Layer7 timeout"));
    site.signal("h2", "CONT");
    set(&mut open).unwrap();

    let mut checker = site.connect("h2");
    redis::cmd("AUTH").arg(&["proxy", ODD_PASSWORD]).exec(&mut checker).unwrap();
    for refused in [&["GET", "key"][..], &["INFO"], &["CONFIG", "GET", "masterauth"]] {
        assert_eq!(redis::Cmd::new().arg(refused).exec(&mut checker).unwrap_err().code(), Some("NOPERM"));
    }
    let mut checker = site.connect_sentinel("h1").unwrap();
    redis::cmd("AUTH").arg(&["proxy", ODD_PASSWORD]).exec(&mut checker).unwrap();
    let refusal = redis::cmd("SENTINEL").arg(&["FAILOVER", "cache"]).exec(&mut checker).unwrap_err();
    assert_eq!(refusal.code(), Some("NOPERM"));

    for sentinel in ["h1", "h2", "h3"] {
        site.signal_in(SENTINELS, sentinel, "KILL");
    }
    proxied.wait_for_checks("h2");
    proxied.connect();
    // The missing replica may have been promoted behind a partition.
    site.crash("h3");
    until("new clients are refused", || site.app().connect(&proxied.address, true).is_err());
    set(&mut open).unwrap();
    writer.assert_nothing_lost();
}

/// The writes that were in flight have reached the replicas, so any client would keep all of them.
fn stop_primary(proxied: &Proxied, signal: &str) -> String {
    let primary = proxied.settled_primary();
    pause_writes(&mut proxied.site.connect(&primary));
    proxied.site.signal(&primary, signal);
    primary
}

/// Cuts the primary off from its sentinels and replicas, but not from the proxy, so it goes on acknowledging writes. `open`
/// is a connection through the proxy. Only the writes until the failover may be lost.
pub(super) fn cut_off(primary: &mut Connection, open: &mut Connection, writer: &mut StockWriter) {
    // With the default, the primary would refuse those writes itself.
    redis::cmd("CONFIG").arg(&["SET", "min-replicas-to-write", "0"]).exec(primary).unwrap();
    pause_writes(primary);
    let cut = SystemTime::now();
    for user in ["sentinel", "replica"] {
        redis::cmd("ACL").arg(&["SETUSER", user, "off"]).exec(primary).unwrap();
        redis::cmd("CLIENT").arg(&["KILL", "USER", user]).exec(primary).unwrap();
    }
    redis::cmd("CLIENT").arg("UNPAUSE").exec(primary).unwrap();
    let is_closed = || set(open).is_err_and(|error| !error.is_timeout()).then_some(());
    try_until(4 * TIMEOUT, is_closed).expect("the proxy closes the connection");
    // The Sentinel client of redis-py would still be writing to the old primary.
    set(primary).unwrap();
    let lost = writer.lost_writes();
    assert!(!lost.is_empty() && lost.iter().all(|time| *time > cut));
    writer.assert_nothing_lost();
}

fn survives_each_fault(server: &'static Server, tls: Option<TlsPorts>) {
    let proxied = Proxied::up(server, tls, 4000);
    let site = &proxied.site;
    let mut writer = proxied.writer();
    site.succeed(&["failover", "cache", "--yes"]);
    writer.assert_nothing_lost();
    site.succeed(&["apply", "--restart", "--yes"]);
    writer.assert_nothing_lost();

    stop_primary(&proxied, "KILL");
    writer.assert_nothing_lost();
    site.succeed(&["up"]);

    let frozen = stop_primary(&proxied, "STOP");
    writer.assert_nothing_lost();
    site.signal(&frozen, "CONT");
    // Until the sentinels correct it, it is a second primary that takes writes.
    site.query::<()>(&frozen, "CLIENT UNPAUSE");
    proxied.writer().assert_nothing_lost();
    proxied.settled_primary();
    writer.assert_nothing_lost();

    cut_off(&mut site.connect(&proxied.settled_primary()), &mut proxied.connect(), &mut writer);
}

#[test]
#[ignore = "needs real servers: run scripts/test --faults"]
fn heavy_the_proxy_loses_no_write_without_tls() {
    survives_each_fault(Servers::get(Engine::Valkey, "9.1"), None);
}

#[test]
#[ignore = "needs real servers: run scripts/test --faults"]
fn heavy_the_proxy_loses_no_write_with_tls() {
    survives_each_fault(newest_redis(), Some(TlsPorts::Same));
}

/// These sentinels have no users, and report an address for each name. The servers only differ in their port.
#[test]
#[ignore = "needs real servers: run scripts/test"]
fn the_proxy_runs_on_plain_files_on_redis_6_0() {
    let server = Servers::get(Engine::Redis, "6.0");
    let dir = TempDir::new().unwrap();
    let ports: [Port; 4] = std::array::from_fn(|_| Port::reserve());
    let [replica, primary, sentinel, proxy] = ports.each_ref().map(Port::number);
    let spec = format!(
        "platform = 'files'\nhosts.a.address = 'localhost'\nlints.reinterpreted-value = 'allow'\n\
         [sentinels.main]\nversion = '6.0'\nhosts = ['a:{sentinel}']\nconfig.requirepass.env = 'CLIENTS'\n\
         [redis.cache]\nversion = '6.0'\ntopology = 'sentinel'\nsurvives = 'nothing'\nconfig.appendonly = false\n\
         initial-primary = 'a:{primary}'\nreplicas = ['a:{replica}']\n\
         sentinel = {{ set = 'main', quorum = 1, proxy = {{ password.env = 'PROXY', port = {proxy} }} }}"
    );
    std::fs::write(dir.path().join("cachewright.toml"), spec).unwrap();
    let secrets = [("CLIENTS", "of-the-clients"), ("PROXY", ODD_PASSWORD)];
    let run = capture(
        cachewright().args(["render", "--with-secrets", "-o", "out"]).envs(secrets).current_dir(&dir),
    );
    assert_eq!(run.code, Some(0), "{}", run.combined_output());

    let mut haproxy = Command::new(tool("haproxy"));
    haproxy.args(["-db", "-f", "out/cache/haproxy.cfg"]).current_dir(&dir);
    let refusal = haproxy.output().unwrap();
    assert!(String::from_utf8_lossy(&refusal.stderr).contains("the environment variable PROXY must have"));

    // The replica stays down, so only the sentinel can tell the proxy who the primary is.
    let start = |file: String, options: &[&str]| {
        let path = tree(&dir.path().join("out")).into_keys().find(|path| path.ends_with(&file));
        let path = dir.path().join("out").join(path.unwrap());
        Background::start(Command::new(&server.binary).arg(path).args(options).current_dir(&dir))
    };
    let _running = [
        start(format!("a-{primary}/redis.conf"), &[]),
        start("sentinel.conf".to_owned(), &["--sentinel"]),
        Background::start(haproxy.envs(secrets)),
    ];
    let client = redis::Client::open(format!("redis://127.0.0.1:{proxy}")).unwrap();
    let works = || client.get_connection().is_ok_and(|mut connection| set(&mut connection).is_ok());
    until("the proxy leads to the primary", works);
}
