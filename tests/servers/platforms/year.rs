//! Leaves a Sentinel set and a cluster alone for a year, which takes about ten minutes.
//!
//! Certificates have only names, live for minutes, and really expire. Machines restart, and one server of each
//! deployment crashes. The only command is `drift`. redis-py writes all the time, with the application's login, and
//! verifies names. A [`Fleet`] is what differs between hosts and Kubernetes.

use std::sync::Mutex;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant, SystemTime};

use cachewright_test_servers::servers::Server;
use cachewright_test_servers::tls::{Certificates, Terms};
use cachewright_test_servers::wait::{try_until, until};
use serde_json::json;
use tempfile::TempDir;
use time::OffsetDateTime;

use super::stock_writer::StockWriter;
use super::{PASSWORD, VARIABLES};
use crate::support::cli::{Run, cachewright, capture};
use crate::support::hosts::{TestHost, TestHosts};

/// Kubernetes may take 90 seconds to update a mounted Secret. Even then, a certificate is replaced before `drift` warns.
const LIFETIME: Duration = Duration::from_mins(5);
const RENEWAL_INTERVAL: Duration = Duration::from_secs(100);
const RENEWALS: u32 = 3;
/// How much later than the others the primary's machine stops, and how much later it is back. In that time, the
/// sentinels would have promoted a replica.
pub(super) const STOPS_LATER: Duration = Duration::from_secs(10);
pub(super) const STARTS_LATER: Duration = Duration::from_secs(25);
/// Replication is asynchronous, so a crash may lose the writes of its last moment.
const LAST_MOMENT: Duration = Duration::from_secs(1);

/// The deployments of [`spec`], running on three machines.
pub(super) trait Fleet: Sync {
    /// The names of the sentinels, and of some nodes of the cluster.
    fn names(&self) -> [Vec<String>; 2];
    /// Does what cert-manager or certbot would.
    fn deliver(&self, files: &Certificates);
    /// Restarts every server and sentinel, as an update of the machines does.
    fn restart_all(&self);
    /// Reboots the machines. That of the Sentinel set's primary stops last, and is back last.
    fn reboot_in_staggered_order(&self);
    /// Kills a primary of each deployment. They may only come back after `meanwhile`.
    fn crash(&self, meanwhile: &mut dyn FnMut());
    fn drift(&self, ca_cert: &str) -> Run;
}

/// The Sentinel set `cache` and the cluster `catalog`. `keys` are the platform's keys for the sentinels and for those two.
pub(super) fn spec(server: &Server, keys: [&str; 3]) -> String {
    let [sentinels, cache, catalog] = keys;
    let engine = server.engine.name();
    let common = format!(
        "version = '{}'\nobserver = {{ user = 'observer', password.env = 'OBSERVER_PASSWORD' }}\n\
         tls = {{ cert-file = '/etc/tls/cert.pem', key-file = '/etc/tls/key.pem', ca-cert-file = '/etc/tls/ca.pem', auth-clients = 'no' }}",
        server.minor()
    );
    let servers = format!(
        "{common}\nsurvives = 'nothing'\nreplication = {{ user = 'replica', password.env = 'REPLICA_PASSWORD' }}\n\
         users.admin = {{ password.env = 'BACKUP_PASSWORD', rules = '~* +@all' }}\n\
         users.app = {{ password.env = 'APP_PASSWORD', library = 'client', rules = '~written:*' }}\n\
         config.maxmemory = '64mb'\nconfig.appendonly = true"
    );
    format!(
        "[sentinels.main]\n{common}\n{sentinels}\nauth = {{ user = 'sentinel', password.env = 'SENTINEL_PASSWORD' }}\n\
         config.requirepass.env = 'APP_PASSWORD'\n\
         [{engine}.cache]\ntopology = 'sentinel'\n{servers}\n{cache}\n\
         sentinel = {{ set = 'main', quorum = 2, down-after-milliseconds = 5000, failover-timeout = 10000 }}\n\
         [{engine}.catalog]\ntopology = 'cluster'\nport = 7000\nshards = 3\nreplicas = 1\n{servers}\n{catalog}\n"
    )
}

/// A certificate for these names that expires after [`LIFETIME`].
pub(super) fn short_lived(names: &'static str) -> Terms {
    let now = OffsetDateTime::now_utc();
    Terms { names, valid_from: Some(now), valid_until: Some(now + LIFETIME), ..Terms::default() }
}

fn start_writers(fleet: &dyn Fleet, ca_cert: &str) -> [StockWriter; 2] {
    let [sentinels, nodes] = fleet.names();
    let addresses =
        |names: Vec<String>, port: u16| -> Vec<_> { names.into_iter().map(|name| (name, port)).collect() };
    let sentinel =
        json!({ "password": PASSWORD, "ssl": true, "ssl_ca_certs": ca_cert, "ssl_check_hostname": true });
    let mut server = sentinel.clone();
    server["username"] = "app".into();
    [
        json!({ "sentinels": addresses(sentinels, 26379), "name": "cache", "sentinel": sentinel, "server": server }),
        json!({ "nodes": addresses(nodes, 7000), "server": server }),
    ]
    .map(|settings| StockWriter::start(&settings))
}

/// After a crash, `drift` names the data of the old primary until a person has looked at it.
pub(super) fn only_names_data_set_aside(drift: &Run) -> bool {
    let text = drift.out.split_whitespace().collect::<Vec<_>>().join(" ");
    let count = text.matches("Its data was set aside").count();
    drift.code == Some(1) && text.contains(&format!(" nodes: {count} difference"))
}

/// `files` are the certificates that the fleet has started with. They are for `names`, and were issued at `issued`.
pub(super) fn live_through(fleet: &dyn Fleet, files: &Certificates, names: &'static str, issued: Instant) {
    let step = |name: &str| println!("{:>3} s: {name}", issued.elapsed().as_secs());
    let settle = |writers: &mut [StockWriter; 2]| {
        let last = Mutex::new(String::new());
        let is_clean = try_until(Duration::from_mins(3), || {
            let run = fleet.drift(&files.ca_cert());
            *last.lock().unwrap() = run.combined_output();
            // Asking all servers without a pause would slow them down.
            std::thread::sleep(Duration::from_secs(2));
            (run.code == Some(0) || only_names_data_set_aside(&run)).then_some(())
        });
        writers.iter_mut().for_each(StockWriter::assert_nothing_lost);
        assert!(is_clean.is_some(), "{}", last.lock().unwrap());
    };
    let (stop, stopped) = mpsc::channel::<()>();
    std::thread::scope(|scope| {
        // Dropping it ends the renewals, also in a panic.
        let _stop = stop;
        scope.spawn(move || {
            let mut due = issued + RENEWAL_INTERVAL;
            while stopped.recv_timeout(due.saturating_duration_since(Instant::now()))
                == Err(RecvTimeoutError::Timeout)
            {
                step("renewal");
                fleet.deliver(&files.issue(short_lived(names)));
                due += RENEWAL_INTERVAL;
            }
        });
        let mut writers = start_writers(fleet, &files.ca_cert());
        settle(&mut writers);

        step("crash");
        let before = SystemTime::now() - LAST_MOMENT;
        fleet.crash(&mut || {
            let after = SystemTime::now();
            for writer in &mut writers {
                let lost = writer.lost_writes();
                assert!(lost.iter().all(|time| (before..after).contains(time)), "{lost:?}");
            }
        });
        settle(&mut writers);
        step("restart of all servers");
        fleet.restart_all();
        settle(&mut writers);
        step("reboots");
        fleet.reboot_in_staggered_order();
        settle(&mut writers);

        // Nothing restarts any more, so only a reload can replace the certificates that the servers have now.
        step("waiting for the expiry");
        let renewed_thrice = issued + (RENEWALS - 1) * RENEWAL_INTERVAL + LIFETIME;
        let now = Instant::now();
        let mut last_issued = issued;
        while last_issued + RENEWAL_INTERVAL <= now {
            last_issued += RENEWAL_INTERVAL;
        }
        std::thread::sleep(renewed_thrice.max(last_issued + LIFETIME) - now);
        settle(&mut writers);
        start_writers(fleet, &files.ca_cert());
        step("done");
    });
}

/// Three hosts with Debian's package.
struct Hosts {
    all: TestHosts,
    dir: TempDir,
}

impl Hosts {
    fn cachewright(&self, args: &[&str]) -> Run {
        capture(cachewright().args(args).envs(VARIABLES.map(|name| (name, PASSWORD))).current_dir(&self.dir))
    }

    fn is_primary(host: &TestHost, port: u16) -> bool {
        let options = format!("--tls --cacert /etc/tls/ca.pem --user admin -p {port}");
        host.run(&format!("REDISCLI_AUTH={PASSWORD} redis-cli {options} ROLE")).starts_with("master")
    }

    fn on_each(&self, action: impl Fn(&TestHost) + Sync) {
        std::thread::scope(|scope| {
            for host in &self.all.hosts {
                scope.spawn(|| action(host));
            }
        });
    }

    /// A script that replaces the files.
    fn install_script(files: &Certificates) -> String {
        let mut script = "mkdir -p /etc/tls\n".to_owned();
        for (name, path) in [("ca", files.ca_cert()), ("key", files.key()), ("cert", files.cert())] {
            let text = std::fs::read_to_string(path).unwrap();
            script += &format!("cat >/etc/tls/new <<END\n{text}END\nmv /etc/tls/new /etc/tls/{name}.pem\n");
        }
        script
    }
}

impl Fleet for Hosts {
    fn names(&self) -> [Vec<String>; 2] {
        let names: Vec<String> = self.all.hosts.iter().map(TestHost::dns_name).collect();
        [names.clone(), names]
    }

    /// The hook of docs/tls.md. It runs later on a host that is down.
    fn deliver(&self, files: &Certificates) {
        let script = Hosts::install_script(files) + "systemctl reload 'redis-*-[0-9]*.service'";
        self.on_each(|host| {
            try_until(RENEWAL_INTERVAL, || {
                std::thread::sleep(Duration::from_secs(1));
                host.try_run(&script).status.success().then_some(())
            });
        });
    }

    fn restart_all(&self) {
        self.on_each(|host| drop(host.run("systemctl restart 'redis-*-[0-9]*.service'")));
    }

    fn reboot_in_staggered_order(&self) {
        let (last, first): (Vec<_>, Vec<_>) =
            self.all.hosts.iter().partition(|host| Hosts::is_primary(host, 6379));
        TestHosts::shut_down(&first);
        std::thread::sleep(STOPS_LATER);
        TestHosts::shut_down(&last);
        TestHosts::power_on(&first);
        std::thread::sleep(STARTS_LATER);
        TestHosts::power_on(&last);
    }

    fn crash(&self, meanwhile: &mut dyn FnMut()) {
        for (name, port) in [("cache", 6379), ("catalog", 7000)] {
            let host = self.all.hosts.iter().find(|host| Hosts::is_primary(host, port)).unwrap();
            host.run(&format!("systemctl kill --kill-whom=main -s KILL redis-{name}-{port}"));
        }
        meanwhile();
    }

    fn drift(&self, ca_cert: &str) -> Run {
        self.cachewright(&["drift", "--cacert", ca_cert])
    }
}

const HOST_NAMES: &str = "DNS:*.cache.test";

/// Installs [`spec`] with these certificates.
fn install_on_hosts(all: TestHosts, files: &Certificates) -> Hosts {
    let fleet = Hosts { all, dir: TempDir::new().unwrap() };
    fleet.on_each(|host| drop(host.run(&Hosts::install_script(files))));
    let hosts: String = fleet
        .all
        .hosts
        .iter()
        .map(|host| format!("hosts.{}.address = '{}'\n", host.name, host.dns_name()))
        .collect();
    let everywhere = "hosts = ['h1', 'h2', 'h3']";
    let keys = [everywhere, "initial-primary = 'h1'\nreplicas = ['h2', 'h3']", everywhere];
    let text = format!("name = 'test'\n{hosts}{}", spec(TestHosts::packaged_server(), keys));
    std::fs::write(fleet.dir.path().join("cachewright.toml"), text).unwrap();
    let ssh_config = fleet.all.ssh_config();
    let run = fleet.cachewright(&[
        "apply",
        "--yes",
        "--accept=takeover,unchecked",
        "--ssh-config",
        ssh_config.to_str().unwrap(),
    ]);
    assert_eq!(run.code, Some(0), "{}", run.combined_output());
    fleet
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults"]
fn hosts_are_left_alone_as_root() {
    let all = TestHosts::with_debian_packages(3);
    let issued = Instant::now();
    let files = Certificates::generate().issue(short_lived(HOST_NAMES));
    live_through(&install_on_hosts(all, &files), &files, HOST_NAMES, issued);
}

/// What a year should not bring: certificates that do not work, and a primary whose host is back too late.
#[test]
#[ignore = "needs root and Docker: run scripts/test --faults"]
fn broken_certificates_and_a_late_primary_lose_nothing_as_root() {
    let good = Terms { names: HOST_NAMES, ..Terms::lasting() };
    let files = Certificates::generate().issue(good);
    let fleet = install_on_hosts(TestHosts::with_debian_packages(3), &files);
    let [first, second, third] = &fleet.all.hosts[..] else { unreachable!() };

    // The host's own CA file may be among the broken ones.
    first.write("/etc/good-ca.pem", &std::fs::read_to_string(files.ca_cert()).unwrap());
    let cli = format!("REDISCLI_AUTH={PASSWORD} redis-cli --tls --cacert /etc/good-ca.pem --user admin");
    let expect_refusal = || {
        let drift = fleet.drift(&files.ca_cert());
        assert_eq!(drift.code, Some(1), "{}", drift.combined_output());
        // The sentinel's notice is a user.
        assert!(
            drift.out.contains("the renewed TLS files") && drift.out.contains("user refused-certificate"),
            "{}",
            drift.out
        );
    };

    let expired = Terms { valid_until: Some(OffsetDateTime::now_utc() - LIFETIME), ..good };
    let wrong_key = Hosts::install_script(&files.issue(good))
        + &format!("cat >/etc/tls/key.pem <<END\n{}END", std::fs::read_to_string(files.key()).unwrap());
    for (script, reason) in [
        (wrong_key, "Failed to load private key"),
        (Hosts::install_script(&files.issue(expired)), "certificate verify failed"),
        (
            Hosts::install_script(&Certificates::from_authority("other").issue(good)),
            "do not trust its authority",
        ),
    ] {
        first.run(&script);
        for unit in ["redis-cache-6379", "redis-sentinel-main-26379"] {
            assert!(!first.try_run(&format!("systemctl reload {unit}")).status.success(), "{unit}: {reason}");
            until(reason, || first.run(&format!("journalctl -u {unit} -n 10")).contains(reason));
        }
        expect_refusal();
    }
    // A restart does not load the refused files either.
    first.run("systemctl restart redis-cache-6379 redis-sentinel-main-26379");
    until("h1 has synced", || first.try_run(&format!("{cli} INFO | grep link_status:up")).status.success());
    expect_refusal();
    first.run(&(Hosts::install_script(&files) + "systemctl reload 'redis-*-[0-9]*.service'"));
    until("no drift", || fleet.drift(&files.ca_cert()).code == Some(0));
    let ssh_config = fleet.all.ssh_config();
    let run = fleet.cachewright(&[
        "failover",
        "cache",
        "--to=h1",
        "--yes",
        "--ssh-config",
        ssh_config.to_str().unwrap(),
    ]);
    assert_eq!(run.code, Some(0), "{}", run.combined_output());

    let replicas = [second, third];
    // An empty replica would never be promoted.
    first.run(&format!("{cli} SET everywhere 1"));
    for host in replicas {
        host.run("systemctl stop redis-cache-6379");
    }
    first.run(&format!("{cli} CONFIG SET min-replicas-to-write 0 && {cli} SET only-on-h1 1 && systemctl stop redis-cache-6379"));
    for host in replicas {
        host.run("systemctl start redis-cache-6379");
    }
    let stopped = Instant::now();
    let drift = fleet.drift(&files.ca_cert());
    assert!(!drift.out.contains("SET replica-priority"), "{}", drift.out);
    try_until(Duration::from_mins(5), || {
        std::thread::sleep(Duration::from_secs(1));
        replicas.iter().find(|host| Hosts::is_primary(host, 6379))
    })
    .expect("a failover");
    assert!(stopped.elapsed() > Duration::from_secs(100), "the replicas were not held back");
    until("h1 starts", || first.try_run("systemctl start redis-cache-6379").status.success());
    until("h1 has synced", || first.try_run(&format!("{cli} INFO | grep link_status:up")).status.success());
    let drift = fleet.drift(&files.ca_cert());
    let words: Vec<&str> = drift.out.split_whitespace().collect();
    let kept =
        words.iter().find(|word| word.starts_with("/var/lib/redis/cache-6379/old.")).expect(&drift.out);
    assert_eq!(drift.code, Some(1));
    first.run(&format!("grep -r only-on-h1 {}", kept.trim_end_matches(':')));
}
