//! Servers from Debian's packages, set up by hand: they are imported and taken over, and survive a reboot and the loss of a
//! host. Nothing edits the imported spec, except to name the new host.

use std::process::Output;
use std::sync::Arc;

use cachewright_test_servers::files::write;
use cachewright_test_servers::wait::{TIMEOUT, try_until, until};
use tempfile::TempDir;

use super::old_data::printed_commands;
use super::refusals::assert_refused;
use crate::support::cli::{Run, cachewright, capture};
use crate::support::hosts::{TestHost, TestHosts};
use crate::support::writer::{Access, Route, Writer};

const PASSWORD: &str = "Zk3v9Qw7Lr2Xp8TnZk3v9Qw7";
const CLUSTER_PORTS: [u16; 2] = [7000, 7001];

/// Three hosts in use and a spare one, and the directory with their spec.
struct Team {
    all: TestHosts,
    dir: TempDir,
}

impl Team {
    fn new() -> Self {
        let all = TestHosts::with_debian_packages(4);
        for host in &all.hosts {
            host.run("useradd --groups redis backup-job && systemctl start redis-server redis-sentinel");
        }
        Team { all, dir: TempDir::new().unwrap() }
    }

    fn hosts(&self) -> &[TestHost] {
        &self.all.hosts[..3]
    }

    fn spare(&self) -> &TestHost {
        &self.all.hosts[3]
    }

    /// Reboots the three hosts in use at the same time.
    fn reboot(&self) {
        self.all.reboot(0..3);
    }

    /// Runs `cachewright` with the words of `line`.
    fn run(&self, line: &str) -> Run {
        let mut command = cachewright();
        command.args(line.split(' ')).current_dir(&self.dir);
        if line.starts_with("import") {
            command.env("REDISCLI_AUTH", PASSWORD);
        } else {
            command.env("CACHEWRIGHT_SECRETS", "secrets.env");
        }
        if line.starts_with("plan") || line.starts_with("apply") {
            command.arg("--ssh-config").arg(self.all.ssh_config());
        }
        let run = capture(&mut command);
        println!("$ {line}\n{}", run.combined_output());
        run
    }

    /// Expects `apply` to succeed, which it only does once a new plan is empty and all servers are healthy.
    #[track_caller]
    fn apply(&self, options: &str) {
        let run = self.run(format!("apply shop.toml --yes {options}").trim_end());
        assert_eq!(run.code, Some(0));
    }

    fn edit_spec(&self, edit: impl Fn(String) -> String) {
        let path = self.dir.path().join("shop.toml");
        std::fs::write(&path, edit(std::fs::read_to_string(&path).unwrap())).unwrap();
    }

    /// Runs `leave.sh` for a node, whose plain file is in the directory `plain`.
    fn leave(&self, host: &TestHost, our_unit: &str, plain_file: &str, package: &str) -> Output {
        host.write("/root/leave.sh", include_str!("../../../examples/scripts/leave.sh"));
        host.write(
            "/root/plain",
            &std::fs::read_to_string(self.dir.path().join("plain").join(plain_file)).unwrap(),
        );
        host.try_run(&format!("cd /root && sh leave.sh {our_unit} plain {package} </dev/null"))
    }

    fn wait_for_no_drift(&self, host: &TestHost) {
        until("there is no drift", || self.run(&format!("drift shop.toml @{}", host.name)).code == Some(0));
    }

    fn addresses(&self, ports: &[u16]) -> Vec<String> {
        let mut addresses = Vec::new();
        for host in self.hosts() {
            addresses.extend(ports.iter().map(|port| format!("{}:{port}", host.address)));
        }
        addresses
    }

    fn url_options(&self, ports: &[u16]) -> String {
        self.addresses(ports)
            .iter()
            .map(|address| format!("--url=redis://{address}"))
            .collect::<Vec<_>>()
            .join(" ")
    }
}

fn writer(route: Route) -> Writer {
    let access = Access {
        user: "default".to_owned(),
        password: PASSWORD.to_owned(),
        tls: None,
        names: Arc::default(),
    };
    Writer::start(route, access)
}

/// The output of redis-cli, which is empty while the server is down.
fn cli(host: &TestHost, port: u16, command: &str) -> String {
    host.run(&format!("REDISCLI_AUTH={PASSWORD} redis-cli -p {port} {command} || true"))
}

/// The replies of all cluster nodes on these hosts.
fn query_cluster(hosts: &[&TestHost], command: &str) -> Vec<String> {
    hosts.iter().flat_map(|host| CLUSTER_PORTS.map(|port| cli(host, port, command))).collect()
}

fn is_primary_with_replicas(host: &TestHost, replicas: usize) -> bool {
    let info = cli(host, 6379, "INFO replication");
    info.contains("role:master") && info.contains(&format!("connected_slaves:{replicas}"))
}

/// Waits until one of the hosts is the primary of all others.
fn wait_for_primary<'h>(hosts: &[&'h TestHost]) -> &'h TestHost {
    let replicas = hosts.len() - 1;
    // After a split vote, the sentinels wait twice their `failover-timeout`.
    try_until(3 * TIMEOUT, || hosts.iter().copied().find(|host| is_primary_with_replicas(host, replicas)))
        .expect("a primary")
}

/// Edits a copy of the package's redis.conf at `path`: the server accepts other hosts, needs a password, and gets
/// `lines`.
fn configure(host: &TestHost, path: &str, lines: &str) {
    host.run(&format!(
        "test -e {path} || cp -p /etc/redis/redis.conf {path}
        sed -i 's/^bind .*/bind 0.0.0.0/' {path}
        printf 'requirepass {PASSWORD}\\nmasterauth {PASSWORD}\\nrepl-diskless-sync-delay 0\\n{lines}\\n' >>{path}"
    ));
}

/// Checks that a backup job in the group `redis` can read a new snapshot, but no password.
#[track_caller]
fn assert_backup_works(host: &TestHost, port: u16, snapshot: &str) {
    assert_eq!(cli(host, port, "SAVE"), "OK");
    assert_eq!(host.run(&format!("sudo -u backup-job head -c 5 /var/lib/redis/{snapshot}")), "REDIS");
    assert_eq!(host.run(&format!("sudo -u backup-job grep -rls {PASSWORD} /var/lib/redis || true")), "");
}

fn set_up_sentinels(team: &Team) {
    let primary = &team.hosts()[0].address;
    for host in team.hosts() {
        let role = if host.address == *primary { String::new() } else { format!("replicaof {primary} 6379") };
        configure(host, "/etc/redis/redis.conf", &role);
        host.run(&format!(
            "systemctl stop redis-sentinel
            sed -i '/^sentinel .* mymaster/Id' /etc/redis/sentinel.conf
            printf 'sentinel %s\\n' 'monitor cache {primary} 6379 2' 'auth-pass cache {PASSWORD}' \\
                'down-after-milliseconds cache 5000' 'failover-timeout cache 10000' >>/etc/redis/sentinel.conf
            systemctl restart redis-server"
        ));
    }
    // A sentinel that starts earlier takes ten seconds to look for replicas again.
    until("the replicas are connected", || {
        cli(&team.hosts()[0], 6379, "INFO").contains("connected_slaves:2")
    });
    for host in team.hosts() {
        host.run("systemctl start redis-sentinel");
    }
    for host in team.hosts() {
        until("the sentinel knows all others", || {
            // Two replicas and two other sentinels.
            host.run("grep -c '^sentinel known-' /etc/redis/sentinel.conf || true") == "4"
        });
        // As after any failover.
        cli(host, 6379, "CONFIG REWRITE");
    }
}

/// The first steps of the takeover in docs/import.md, with the command that is printed there.
fn import_files(team: &Team) {
    let mut files = Vec::new();
    for host in team.hosts() {
        for name in ["redis.conf", "sentinel.conf"] {
            let path = format!("hosts/{}/{name}", host.name);
            let text = host.run(&format!("cat /etc/redis/{name}"));
            write(&team.dir.path().join(&path), text.as_bytes(), 0o600);
            files.push(path);
        }
    }
    let mut lines = include_str!("../../../docs/import.md").lines();
    let options =
        lines.find_map(|line| line.trim().strip_prefix("cachewright import hosts/*/*.conf ")).unwrap();
    assert_eq!(team.run(&format!("import {} {options}", files.join(" "))).code, Some(0));
    team.edit_spec(|text| text.replace("platform = \"files\"", "platform = \"hosts\""));
    assert_eq!(team.run("check shop.toml").code, Some(0));
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults"]
fn a_sentinel_set_goes_back_to_its_packages_as_root() {
    const SERVER: &str = "redis-server /etc/redis/redis.conf";
    const SENTINEL: &str = "redis-sentinel /etc/redis/sentinel.conf";
    let team = Team::new();
    set_up_sentinels(&team);
    import_files(&team);
    // The takeover also changes the roles, so the spec's are outdated.
    team.apply("--accept=takeover");
    let writer = writer(Route::sentinels(team.addresses(&[26379])));
    team.edit_spec(|text| {
        let sentinels = "[sentinels.main]\ndata-dir = '/var/lib/redis/sentinel-main-26379'";
        text.replace("platform = \"hosts\"", "platform = \"files\"").replace("[sentinels.main]", sentinels)
    });

    // A file without its secrets does not start, and our unit takes over again.
    assert_eq!(team.run("render shop.toml -o plain").code, Some(0));
    assert!(
        !team.leave(&team.hosts()[0], "redis-cache-6379", "cache/h1/redis.conf", SERVER).status.success()
    );
    wait_for_primary(&team.hosts().iter().collect::<Vec<_>>());

    assert_eq!(team.run("render shop.toml -o plain --with-secrets").code, Some(0));
    for host in team.hosts() {
        for (unit, file, package) in [
            ("redis-cache-6379", format!("cache/{}/redis.conf", host.name), SERVER),
            ("redis-sentinel-main-26379", format!("sentinels-main/{}/sentinel.conf", host.name), SENTINEL),
        ] {
            let output = team.leave(host, unit, &file, package);
            assert!(output.status.success(), "{output:?}");
        }
        team.wait_for_no_drift(host);
        assert_eq!(host.run(&format!("grep -rls {PASSWORD} /var/lib/redis /etc/cachewright || true")), "");
    }
    writer.finish();

    // The files have the right roles, and the sentinels still fail over.
    team.reboot();
    team.hosts().iter().for_each(|host| team.wait_for_no_drift(host));
    let mut hosts: Vec<&TestHost> = team.hosts().iter().collect();
    let primary = wait_for_primary(&hosts);
    primary.power_off();
    hosts.retain(|host| host.name != primary.name);
    wait_for_primary(&hosts);
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults --long"]
fn long_run_a_sentinel_set_is_taken_over_and_outlives_its_hosts_as_root() {
    let team = Team::new();
    set_up_sentinels(&team);

    // Sentinels do not show their `bind`, so the import is incomplete. But its spec passes `check`.
    let urls = team.url_options(&[6379]);
    let live = team.run(&format!("import {urls} --follow -o live.toml --secrets=secrets.env"));
    assert!(live.code == Some(3) && live.err.contains("auth-pass") && !live.err.contains("error:"));
    std::fs::remove_file(team.dir.path().join("secrets.env")).unwrap();

    // Import the config files instead, and take the servers over while a client writes.
    import_files(&team);
    let writer = writer(Route::sentinels(team.addresses(&[26379])));
    team.apply("--accept=takeover");
    writer.finish_after_fault();
    let [first, second, third] = team.hosts() else { unreachable!() };
    assert_backup_works(first, 6379, "dump.rdb");
    let keys = cli(second, 6379, "DBSIZE");

    // An old playbook enables the package's units again, which goes unnoticed until the next reboot.
    first
        .run("systemctl enable redis-server redis-sentinel && systemctl restart redis-server redis-sentinel");
    assert_refused(&team.run("plan shop.toml"), "disable redis-server.service, which wants the port of h1");
    team.reboot();
    let units = "redis-server redis-sentinel redis-cache-6379 redis-sentinel-main-26379";
    until("only the new units run", || {
        first.run(&format!("systemctl is-active {units} || true")) == "inactive\ninactive\nactive\nactive"
    });
    let primary = wait_for_primary(&[first, second, third]);
    team.apply("");
    assert_eq!(first.run(&format!("systemctl is-enabled {units}")), "disabled\ndisabled\nenabled\nenabled");
    assert_eq!(cli(first, 6379, "DBSIZE"), keys);

    // The primary's host is lost, and the spare one replaces it. The spare host still runs the servers that the
    // packages have started, and they leave an empty snapshot.
    primary.power_off();
    let survivors: Vec<&TestHost> = team.hosts().iter().filter(|host| host.name != primary.name).collect();
    wait_for_primary(&survivors);
    team.edit_spec(|text| text.replace(&primary.address, &team.spare().address).replace(&primary.name, "h4"));
    // A unit that is down would still come back at the next boot.
    team.spare().run("systemctl enable redis-sentinel && systemctl stop redis-sentinel");
    team.apply("--accept=takeover,unchecked");
    assert_eq!(team.spare().run("systemctl is-enabled redis-sentinel || true"), "disabled");
    assert_eq!(cli(team.spare(), 6379, "DBSIZE"), keys);
    assert_backup_works(team.spare(), 6379, "dump.rdb");

    // Without its working files, the role of a server is unknown. The printed command moves its data aside, and must
    // leave the sentinel's directory in place.
    team.spare().run("systemctl stop redis-cache-6379 && rm -r /var/lib/redis/cachewright-6379");
    let refused = team.run("apply shop.toml --yes");
    let [set_aside] = &printed_commands(&refused)[..] else { panic!("one way out") };
    team.spare().run(set_aside);
    team.apply("");
    assert_eq!(cli(team.spare(), 6379, "DBSIZE"), keys);
    team.spare().run("cd /var/lib/redis && ls old.*/dump.rdb sentinel-main-26379/sentinel.conf");
}

/// Two `redis-server@` instances on each host. They share /var/lib/redis and the directory of their AOFs, also with the
/// package's own server.
fn set_up_cluster(team: &Team) {
    for host in team.hosts() {
        for port in CLUSTER_PORTS {
            let lines = [
                format!(
                    "port {port}\npidfile /run/redis-{port}/redis-server.pid\nlogfile /var/log/redis/redis-server-{port}.log"
                ),
                format!("dbfilename dump-{port}.rdb\nappendonly yes\nappendfilename {port}.aof"),
                format!(
                    "cluster-enabled yes\ncluster-config-file nodes-{port}.conf\ncluster-node-timeout 5000"
                ),
            ];
            configure(host, &format!("/etc/redis/redis-{port}.conf"), &lines.join("\n"));
            host.run(&format!("systemctl enable --now redis-server@{port}"));
        }
    }
    let nodes = team.addresses(&CLUSTER_PORTS).join(" ");
    cli(&team.hosts()[0], 7000, &format!("--cluster create {nodes} --cluster-replicas 1 --cluster-yes"));
    for host in team.hosts() {
        for port in CLUSTER_PORTS {
            until("the node knows all replicas", || {
                cli(host, port, "CLUSTER NODES").matches("slave").count() == 3
            });
        }
    }
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults"]
fn a_cluster_in_shared_directories_is_taken_over_and_outlives_its_hosts_as_root() {
    let team = Team::new();
    set_up_cluster(&team);
    let [first, second, third] = team.hosts() else { unreachable!() };
    let ids = query_cluster(&[first, second, third], "CLUSTER MYID");
    // The package's own server shares the directory, and must not be disturbed.
    cli(first, 6379, "SET neighbor 1");

    let import = format!("import {} -o shop.toml --secrets=secrets.env", team.url_options(&CLUSTER_PORTS));
    assert_eq!(team.run(&import).code, Some(0));
    let writer = writer(Route::Servers(team.addresses(&CLUSTER_PORTS)));
    team.apply("--accept=takeover");
    writer.finish_after_fault();
    assert_backup_works(first, 7001, "dump-7001.rdb");
    let mut keys = query_cluster(&[first, second, third], "DBSIZE");

    // After a reboot, each node has the same ID and the same keys.
    team.reboot();
    until("the cluster is up", || {
        query_cluster(&[first, second, third], "CLUSTER INFO")
            .iter()
            .all(|info| info.contains("cluster_state:ok"))
    });
    team.apply("");
    assert_eq!(query_cluster(&[first, second, third], "CLUSTER MYID"), ids);
    assert_eq!(query_cluster(&[first, second, third], "DBSIZE"), keys);
    assert_eq!(cli(first, 6379, "GET neighbor"), "1");

    // The spare host replaces one that is lost.
    third.power_off();
    until("the cluster has replaced the dead primary", || {
        let nodes = cli(first, 7000, "CLUSTER NODES");
        let dead: Vec<&str> = nodes.lines().filter(|line| line.contains(",fail ")).collect();
        // The line of a node without slots ends with its link state, `connected` or `disconnected`.
        dead.len() == 2 && dead.iter().all(|line| line.ends_with("connected"))
    });
    team.edit_spec(|text| text.replace(&third.address, &team.spare().address));
    team.apply("");
    let mut after = query_cluster(&[first, second, team.spare()], "DBSIZE");
    // The nodes on the spare host may be in another order, so compare the key counts sorted.
    keys.sort();
    after.sort();
    assert_eq!(after, keys);
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults"]
fn a_server_on_another_port_does_not_share_its_snapshot_with_the_package_as_root() {
    let team = Team { all: TestHosts::with_debian_packages(1), dir: TempDir::new().unwrap() };
    let host = &team.all.hosts[0];
    let spec = format!(
        "name = 'shop'\nhosts.h1.address = '{}'\n[redis.cache]\nversion = '7.0'\nhosts = ['h1']\nport = 6380\n\
         data-dir = '/var/lib/redis'\ndata-dir-shared = true\nconfig.requirepass.env = 'PASSWORD'\nconfig.maxmemory = 0",
        host.address
    );
    write(&team.dir.path().join("shop.toml"), spec.as_bytes(), 0o644);
    write(&team.dir.path().join("secrets.env"), format!("PASSWORD={PASSWORD}").as_bytes(), 0o600);
    assert_refused(&team.run("apply shop.toml --yes"), "redis-server.service has the same snapshot file");
    team.apply("--accept=takeover,unchecked");
    assert_eq!(host.run("systemctl is-enabled redis-server redis-sentinel"), "disabled\nenabled");
}
