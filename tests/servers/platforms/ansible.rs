//! Runs `examples/ansible` with Debian's ansible-core, on hosts with Debian's packages and their units.

use std::path::Path;

use cachewright_test_servers::files::repo_path;
use cachewright_test_servers::wait::until;
use serde_json::json;

use super::stock_writer::StockWriter;
use crate::support::cli::{BINARY, stdout_and_stderr};
use crate::support::hosts::{TestHost, TestHosts};

const PASSWORDS: &str = "export ADMIN_PASSWORD=admin-3v9Qw7Lr APP_PASSWORD=app-2Xp8Tn5K CACHE_PASSWORD=cache-Zk3v9Qw7 \
    OBSERVER_PASSWORD=observer-Qw7Lr2Xp REPLICA_PASSWORD=replica-Lr2Xp8Tn SENTINEL_CLIENT_PASSWORD=client-9Qw7Lr2X \
    SENTINEL_PASSWORD=sentinel-p8Tn5KZk";
const PLAY: &str =
    "LC_ALL=C.UTF-8 ANSIBLE_PIPELINING=1 ansible-playbook -i inventory.ini playbook.yml </dev/null";

/// The first three hosts run the Sentinel set. The last has a cache and a memcached, and is Ansible's control node.
struct Fleet(TestHosts);

impl Fleet {
    fn start() -> Self {
        let fleet = Fleet(TestHosts::with_debian_packages(4));
        let control = fleet.control();
        for name in ["cachewright.toml", "inventory.ini", "late-address.conf", "playbook.yml", "restart.yml"]
        {
            let mut text = std::fs::read_to_string(repo_path("examples/ansible").join(name)).unwrap();
            text = text
                .replace(r#", "10.0.2.21""#, "")
                .replace("cache/10.0.2.21\n", "")
                .replace("pages/10.0.2.21\n", "");
            for (example, host) in
                ["10.0.1.11", "10.0.2.11", "10.0.3.11", "10.0.1.21"].iter().zip(&fleet.0.hosts)
            {
                text = text.replace(example, &host.address);
            }
            // A cache that saves nothing would also get another `dbfilename` with `appendonly`, and have to restart.
            text = text.replace(
                "config.requirepass.env = \"CACHE",
                "config.save = \"3600 1\"\nconfig.requirepass.env = \"CACHE",
            );
            control.write(&format!("/root/{name}"), &text);
        }
        control.install_program(Path::new(BINARY));
        fleet.0.allow_ssh_from(control);
        fleet
    }

    fn control(&self) -> &TestHost {
        &self.0.hosts[3]
    }

    #[track_caller]
    fn run(&self, script: &str) -> String {
        self.control().run(&format!("cd /root; {PASSWORDS}; ! test -e rotated || . ./rotated; {script}"))
    }

    /// Renders the spec and runs the playbook. Returns whether that has changed anything.
    #[track_caller]
    fn play(&self, options: &str) -> bool {
        let output = self.run(&format!("cachewright render -o out; {PLAY} {options}"));
        output.lines().any(|line| line.contains(" changed=") && !line.contains(" changed=0"))
    }

    /// When each unit was last started, by host.
    fn starts(&self, units: &str) -> Vec<String> {
        let show = format!("systemctl show --value -p InvocationID {units}");
        self.0.hosts.iter().map(|host| host.run(&show)).collect()
    }

    fn wait_for_no_drift(&self) {
        self.run("for _ in $(seq 60); do cachewright drift >/dev/null 2>&1 && exit; sleep 1; done; cachewright drift");
    }
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults"]
fn the_playbook_rolls_out_a_restart_after_a_failover_as_root() {
    let fleet = Fleet::start();
    let hosts = &fleet.0.hosts;
    let refused = fleet.control().try_run(&format!("cd /root; cachewright render -o out; {PLAY}"));
    assert!(stdout_and_stderr(&refused).contains("failed=1"), "it ran without the passwords");
    assert_eq!(hosts[0].run("redis-cli PING"), "PONG", "the failed run has changed the server");
    assert!(fleet.play(""));
    fleet.wait_for_no_drift();

    // The primary stops, and the sentinels replace it.
    let primary = "REDISCLI_AUTH=$SENTINEL_CLIENT_PASSWORD redis-cli -h h2 -p 26379 SENTINEL get-master-addr-by-name sessions";
    fleet.run("until REDISCLI_AUTH=$ADMIN_PASSWORD redis-cli -h h1 --user admin INFO | grep -c state=online | grep 2; do sleep 1; done");
    hosts[0].run("systemctl stop redis-server");
    until("the sentinels have failed over", || {
        !fleet.run(primary).starts_with(&format!("{}\n", hosts[0].address))
    });
    hosts[0].run("systemctl start redis-server");
    fleet.wait_for_no_drift();

    let mut writer = StockWriter::start(&json!({
        "sentinels": hosts[..3].iter().map(|host| (&host.address, 26379)).collect::<Vec<_>>(),
        "name": "sessions",
        "sentinel": { "password": fleet.run("echo $SENTINEL_CLIENT_PASSWORD") },
        "server": { "username": "app", "password": fleet.run("echo $APP_PASSWORD") },
    }));
    // A live setting, `appendonly`, a restart, and new passwords for all but the clients of the set.
    let cache = format!("REDISCLI_AUTH=$CACHE_PASSWORD redis-cli -h {}", fleet.control().address);
    fleet.run(&format!("{cache} SET kept 1"));
    let before = (fleet.starts("redis-sentinel memcached"), fleet.starts("redis-server"));
    fleet.run(
        "sed -i -e '/^config.appendonly/a config.databases = 32' -e '/allkeys-lru/a config.appendonly = true' \
         -e 's/= 256/= 512/' -e 's/= 10000/= 9000/' cachewright.toml; \
         for name in ADMIN CACHE OBSERVER REPLICA SENTINEL; do \
         echo \"export ${name}_PASSWORD_OLD=\\$${name}_PASSWORD ${name}_PASSWORD=new-\\$${name}_PASSWORD\"; done >rotated",
    );
    assert!(fleet.play("-e accept=lockout"));
    writer.assert_nothing_lost();
    fleet.wait_for_no_drift();
    assert_eq!(fleet.starts("redis-sentinel memcached"), before.0);
    let restarted = fleet.starts("redis-server").into_iter().zip(before.1).map(|(now, before)| now != before);
    assert_eq!(restarted.collect::<Vec<_>>(), [true, true, true, false]);
    assert!(!fleet.play(""), "the files that the servers have rewritten count as changed");

    // At a boot, the units start before their host has its address.
    let late = fleet.control();
    fleet.0.without_address(late, || {
        late.run("systemctl restart --no-block redis-server memcached");
        until("Redis has failed to start, twice", || {
            late.run("systemctl show --value -p NRestarts redis-server").parse::<u32>().unwrap() >= 2
        });
    });
    fleet.wait_for_no_drift();
    assert_eq!(fleet.run(&format!("{cache} GET kept")), "1");

    // A server that only listens on loopback is reached through ssh.
    let address = &hosts[0].address;
    hosts[0].run("systemctl start memcached");
    fleet.control().write(
        "/root/local.toml",
        &format!(
            "[memcached.local]\nversion = '1.6'\nhosts = ['{address}']\nconfig.listen = '127.0.0.1'\nconfig.user = 'memcache'"
        ),
    );
    let report = fleet.run("cachewright drift local.toml | tr -s ' \\n' ' '");
    assert!(report.contains("only listens on 127.0.0.1"), "{report}");
    fleet.run("cachewright drift local.toml --via ssh");
}
