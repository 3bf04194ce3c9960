//! `apply` over ssh, on hosts with systemd.
//!
//! A `Site` runs the deployment `cache` on the hosts `h1`, `h2` and so on. `site.apply("a,b")` applies `site.spec`,
//! accepts the risks `a` and `b`, and checks that no drift is left. `site.writer()` starts a client, and its
//! `finish()` fails if an acknowledged write was lost.

use std::process::Stdio;

use cachewright_test_servers::servers::{Engine, Server, Servers};
use cachewright_test_servers::wait::until;

use super::changes::newest;
use super::refusals::assert_refused;
use super::untrusted::suggested_flags;
use crate::support::cli::capture;
use crate::support::hosts::TestHost;
use crate::support::site::{Site, Spec, TlsPorts, Topology, password_on_hosts};

fn host(site: &Site, number: usize) -> &TestHost {
    &site.hosts.as_ref().unwrap().hosts[number - 1]
}

/// Runs a command on each host, and counts the lines of all outputs.
fn count_lines_on_all_hosts(site: &Site, command: &str) -> usize {
    site.hosts.as_ref().unwrap().hosts.iter().map(|host| host.run(command).lines().count()).sum()
}

/// Starts a primary on h2 and its replica on h1, from a hand-written `old.service`.
fn start_unmanaged_servers(site: &Site, server: &Server) {
    for number in [1, 2] {
        let role =
            if number == 1 { format!("replicaof {} 6379", host(site, 2).address) } else { String::new() };
        let password = password_on_hosts("ADMIN_1");
        let conf = format!(
            "dir /var/lib/cache\ndbfilename old.rdb\nrequirepass {password}\nmasterauth {password}\nrepl-diskless-sync-delay 0\n{role}"
        );
        let unit = format!(
            "[Service]\nUser=redis\nExecStart={} /etc/old.conf\n[Install]\nWantedBy=multi-user.target",
            server.binary.display()
        );
        host(site, number).write("/etc/old.conf", &conf);
        host(site, number).write("/etc/systemd/system/old.service", &unit);
        host(site, number).run("install -d -o redis /var/lib/cache && systemctl enable --now old");
    }
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults"]
fn a_sentinel_set_is_deployed_changed_and_upgraded_as_root() {
    let spec = Spec::new(Servers::get(Engine::Redis, "7.2"), Topology::Sentinel);
    let mut site =
        Site::on_hosts(Spec { persists: true, tls: Some(TlsPorts::Same), encrypts_key: true, ..spec }, 3);
    site.apply("");
    assert_eq!(
        host(&site, 2).run("systemctl is-enabled redis-cache-6379 redis-sentinel-main-26379"),
        "enabled\nenabled"
    );
    let writer = site.writer();

    // The hosts have the secrets by now, so a live change works without them in the environment.
    site.spec.set("maxmemory", "\"48mb\"");
    let live = capture(site.command(&["apply", "--yes"]).env_remove("ADMIN_1").env_remove("APP"));
    assert!(live.code == Some(0) && !live.out.contains("restart"), "{}", live.combined_output());
    // The unit of the primary switches over first, although its key has a password.
    host(&site, 1).run("systemctl restart redis-cache-6379");
    let log = site.log("cache", "h1");
    assert!(log.contains("stop.sh: handing over to h2.cache.test: OK"), "{log}");
    assert_eq!(site.succeed(&["apply"]).lines().last(), Some("nothing to do"));

    // New certificates and passwords need no restart of the servers.
    site.renew_certificates();
    site.spec.secrets += 1;
    let rotation = site.apply("lockout");
    assert!(
        rotation.contains("load the new certificate") && !rotation.contains("cache: restart"),
        "{rotation}"
    );

    site.spec.server = newest(Engine::Redis);
    site.apply("irreversible");
    writer.finish_after_fault();

    // sudo logs the commands that it runs, so no password may be in one.
    let logs = host(&site, 1).run("journalctl --no-pager");
    assert!(logs.contains("sudo") && !logs.contains("password-of-"), "{logs}");

    site.hide_names();
    failed_tunnels_name_their_cause(&site);
}

/// This machine cannot resolve the names of the hosts, so it only reaches the servers through ssh.
fn failed_tunnels_name_their_cause(site: &Site) {
    let output =
        |args: &[&str]| site.run(args).combined_output().split_whitespace().collect::<Vec<_>>().join(" ");
    host(site, 3)
        .run("echo 'AllowTcpForwarding no' >/etc/ssh/sshd_config.d/no.conf && systemctl restart ssh");
    let plan = output(&["plan"]);
    assert!(plan.contains("h3 cannot be read: sshd on its host refuses port forwarding"), "{plan}");

    // A job that only reads needs neither sudo nor a shell.
    host(site, 1)
        .run(r#"sed -i 's/^ssh/restrict,port-forwarding,command="cat" &/' /home/ops/.ssh/authorized_keys"#);
    site.succeed(&["drift", "cache/h1"]);

    host(site, 1).run("systemctl stop redis-sentinel-main-26379");
    host(site, 2).run("rm /home/ops/.ssh/authorized_keys");
    for printed in [output(&["drift"]), output(&["analyze", "--for=100ms"])] {
        for cause in ["no connection: Connection refused", "Permission denied", "refuses port forwarding"] {
            assert!(printed.contains(cause), "{cause}: {printed}");
        }
    }
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults --long"]
fn long_run_a_cluster_grows_and_shrinks_as_root() {
    let mut site =
        Site::on_hosts(Spec::new(Servers::get_or_newer(Engine::Valkey, "8.1"), Topology::Cluster), 4);
    // `apply` must also work on a host that forbids ssh tunnels.
    // Unlike `reload`, `restart` waits until sshd listens again.
    host(&site, 2)
        .run("echo 'AllowTcpForwarding no' >/etc/ssh/sshd_config.d/no.conf && systemctl restart ssh");
    site.apply("");
    let writer = site.writer();
    site.spec.hosts = vec![1, 2, 3, 4];
    site.spec.shards = 4;
    site.apply("");

    // Without ssh, the removed nodes leave the cluster, but keep running. Only their units show where they are.
    site.spec.shards = 3;
    let plan = site.run(&["plan", "--no-ssh"]);
    let trust = suggested_flags(&plan.err);
    assert_eq!(trust.len(), 4, "two nodes are named:\n{}", plan.combined_output());
    let printed = site.succeed(&[&["apply", "--yes", "--no-ssh", "--accept=removal"][..], &trust].concat());
    assert!(printed.contains("from the cluster") && !printed.contains("its unit"), "{printed}");
    assert!(site.apply("removal").contains("stop and uninstall"));

    // Six servers are left. The data directories of all eight are kept.
    assert_eq!(count_lines_on_all_hosts(&site, "pgrep -u redis || true"), 6);
    assert_eq!(count_lines_on_all_hosts(&site, "ls /var/lib/cache"), 8);

    writer.finish_after_fault();
    // Each of the six remaining nodes has its secrets file and its working file.
    assert_eq!(count_lines_on_all_hosts(&site, "grep -rl password-of- /var/lib /etc || true"), 12);
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults"]
fn hosts_are_checked_first_and_existing_servers_are_taken_over_as_root() {
    let server = Servers::get(Engine::Redis, "7.0");
    let mut site = Site::on_hosts(
        Spec { persists: true, hosts: vec![1, 2], ..Spec::new(server, Topology::Replicated) },
        2,
    );
    start_unmanaged_servers(&site, server);
    let client = format!(
        "REDISCLI_AUTH={} {}",
        password_on_hosts("ADMIN_1"),
        server.client.as_ref().unwrap().display()
    );
    until("the old servers replicate", || {
        host(&site, 2).run(&format!("printf 'SET key 1\\nWAIT 1 100\\n' | {client} || true")) == "OK\n1"
    });

    host(&site, 2).run(&format!("{client} SAVE"));

    // A container cannot enforce SELinux, so this only shows the kernel's file for that.
    host(&site, 1).run(
        "mkdir -p /run/fs/cgroup /run/fs/selinux && printf 1 >/run/fs/selinux/enforce
        mount --rbind /sys/fs/cgroup /run/fs/cgroup && mount --rbind /run/fs /sys/fs",
    );
    assert_refused(&site.run(&["plan"]), "h1: SELinux is enforcing");
    host(&site, 1).run("printf 0 >/run/fs/selinux/enforce");

    // One run reports the problems of all hosts, and installs nothing.
    site.spec.set("logfile", "\"/var/log/cache/cache.log\"");
    let run = capture(site.command(&["apply", "--yes"]).env_remove("APP"));
    for text in [
        "h1: redis cannot write to the directory /var/log/cache",
        "h2: the secret APP is missing",
        "nothing was changed",
    ] {
        assert_refused(&run, text);
    }
    host(&site, 1).run("test ! -e /etc/cachewright");

    // After the suggested fix, only the risks of the takeover are left to accept.
    let create_dir = run.err.split('`').find(|part| part.starts_with("sudo install")).unwrap();
    for number in [1, 2] {
        host(&site, number).run(create_dir);
    }
    let run = site.run(&["apply", "--yes"]);
    assert_refused(&run, "old.service is stopped and disabled");
    assert_refused(&run, "Unix group can no longer read /var/lib/cache");

    site.apply("takeover,downtime,lockout,eviction,exposure,data-loss");
    assert_eq!((site.primaries(), site.key_count()), (vec!["h2".to_owned()], 1));
    assert_eq!(host(&site, 1).run("systemctl is-enabled old || true"), "disabled");

    // Through ssh, a stopped server gives the same error as on a direct connection.
    host(&site, 1).run("systemctl stop redis-cache-6379");
    let config = site.hosts.as_ref().unwrap().ssh_config();
    let drift = site.run(&["drift", "--ssh-config", config.to_str().unwrap()]);
    assert!(
        drift.log.contains("ssh h1: forward") && drift.out.contains("no connection: Connection refused"),
        "{}",
        drift.output_and_log()
    );
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults"]
fn a_full_disk_and_a_second_run_do_no_harm_as_root() {
    let mut site =
        Site::on_hosts(Spec { persists: true, ..Spec::new(newest(Engine::Valkey), Topology::Sentinel) }, 3);
    host(&site, 3).run("mkdir /var/lib/cache && mount -t tmpfs -o size=20m,uid=redis tmpfs /var/lib/cache");
    site.apply("");
    let writer = site.writer();
    // This setting needs a restart, which must be refused while the disk of h3 is full.
    site.spec.set("tcp-backlog", 300);
    host(&site, 3).run("cat /dev/zero >/var/lib/cache/filler || true");
    assert_refused(&site.run(&["apply", "--yes", "--wait=3s"]), "disk full");
    host(&site, 3).run("rm /var/lib/cache/filler");

    // While one run makes that change, a second one must be refused.
    let mut first = site.command(&["apply", "--yes"]).stdout(Stdio::null()).spawn().unwrap();
    until("the first run has the lock", || {
        host(&site, 3).run("cat /run/cachewright/site.lock").contains(&format!("process {} ", first.id()))
    });
    assert_refused(&site.run(&["failover", "cache", "--yes"]), "another run is changing these servers");
    assert!(first.wait().unwrap().success());
    writer.finish();
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults"]
fn edits_that_the_host_would_fail_are_refused_first_as_root() {
    let spec = Spec::new(Servers::get(Engine::Redis, "7.2"), Topology::Standalone);
    let spec = Spec { persists: true, has_package_defaults: true, tls: Some(TlsPorts::OnlySecond), ..spec };
    let mut site = Site::on_hosts(spec.clone(), 1);
    host(&site, 1).run(&format!(
        "systemd-run -E LC_ALL=C --unit other {} --bind 127.0.0.1",
        spec.server.binary.display()
    ));
    site.apply("");
    site.spec.tls = None;
    assert_refused(&site.run(&["plan"]), "needs port 6379, but other.service listens there");
    site.spec = Spec { server: newest(Engine::Valkey), ..spec };
    assert_refused(&site.run(&["plan"]), "nodes.h1.data-dir = \"/var/lib/redis/cache-6379\"");
    site.spec.extra = "data-dir = '/var/lib/redis/cache-6379'".to_owned();
    assert_refused(&site.run(&["plan"]), "If it has run as another user, keep that `service.user`");
}
