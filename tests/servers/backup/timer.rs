//! Backups on hosts with systemd and Debian's packages, and a restore from a machine that has only ssh.

use std::time::Duration;

use cachewright_test_servers::tools::tool_path;
use cachewright_test_servers::wait::try_until;
use regex::Regex;
use tempfile::TempDir;

use crate::support::cli::{Run, cachewright, capture};
use crate::support::hosts::{TestHost, TestHosts};
use crate::support::site::password_on_hosts;

const SECRETS: [&str; 3] = ["PASSWORD", "LOGIN", "REPOSITORY"];
const SCRIPT: &str = "/etc/cachewright/cache/h2/backup.sh";

/// The operator's machine: a spec, and a `PATH` with only ssh and the shell that starts it.
struct Laptop<'h> {
    all: &'h TestHosts,
    dir: TempDir,
}

impl<'h> Laptop<'h> {
    fn new(all: &'h TestHosts) -> Self {
        let dir = TempDir::new().unwrap();
        let spec = format!(
            "format = 1\nname = 'shop'\nhosts = {{ h1.address = '{}', h2.address = '{}' }}\n[redis.cache]\nversion = '7.0'\n\
             topology = 'replicated'\nport = 7000\ninitial-primary = 'h1'\nreplicas = ['h2']\nreplication.password.env = 'PASSWORD'\n\
             config = {{ maxmemory = '64mb', appendonly = true, repl-diskless-sync-delay = 0 }}\n\
             backup = {{ to = '/var/lib/backups', password.env = 'REPOSITORY', user-password.env = 'LOGIN', every = '1m', same-disk = true }}\n",
            all.hosts[0].address, all.hosts[1].address
        );
        std::fs::write(dir.path().join("cachewright.toml"), spec).unwrap();
        for (name, path) in [("ssh", "/usr/bin/ssh"), ("sh", "/bin/sh")] {
            std::os::unix::fs::symlink(path, dir.path().join(name)).unwrap();
        }
        Laptop { all, dir }
    }

    /// Runs `cachewright` with the words of `line` and with these secrets, and expects an exit code.
    #[track_caller]
    fn run(&self, line: &str, secrets: &[&str], code: i32) -> Run {
        let mut command = cachewright();
        command.args(line.split(' ')).current_dir(&self.dir).env("PATH", self.dir.path());
        command.envs(secrets.iter().map(|name| (name, password_on_hosts(name))));
        if line != "drift" {
            command.arg("--ssh-config").arg(self.all.ssh_config());
        }
        let run = capture(&mut command);
        assert_eq!(run.code, Some(code), "{line}: {}", run.combined_output());
        run
    }
}

fn cli(host: &TestHost, command: &str) -> String {
    host.run(&format!("REDISCLI_AUTH={} redis-cli -p 7000 {command}", password_on_hosts("PASSWORD")))
}

#[track_caller]
fn wait_for_log(hosts: &[TestHost], text: &str) {
    let log = || {
        hosts
            .iter()
            .map(|host| host.run("journalctl -q -o cat -u '*-backup.service' || true"))
            .collect::<String>()
    };
    assert!(
        try_until(Duration::from_secs(100), || log().contains(text).then_some(())).is_some(),
        "{}",
        log()
    );
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults"]
fn a_timer_saves_servers_that_are_then_destroyed_as_root() {
    let all = TestHosts::with_debian_packages(2);
    let hosts = &all.hosts;
    let laptop = Laptop::new(&all);
    let apply = "apply --yes --accept=exposure";

    // The refusal names all that the hosts lack, with the commands.
    let refusal = laptop.run(apply, &SECRETS, 1).err.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(refusal.contains("restic is missing"), "{refusal}");
    for host in hosts {
        host.install_program(&tool_path("restic/bin/restic"));
        for program in ["useradd", "install"] {
            host.run(
                &Regex::new(&format!("`sudo ({program} [^`]*backups?)`"))
                    .unwrap()
                    .captures(&refusal)
                    .unwrap()[1],
            );
        }
    }
    hosts[0].run("chown redis /var/lib/backups");
    assert!(laptop.run(apply, &SECRETS, 1).err.contains("redis can change /var/lib/backups"));
    hosts[0].run("chown cachewright-backup /var/lib/backups");
    let path = laptop.dir.path().join("cachewright.toml");
    let spec = std::fs::read_to_string(&path).unwrap();
    std::fs::write(&path, spec.replace(", same-disk = true", "")).unwrap();
    assert!(laptop.run(apply, &SECRETS, 1).err.contains("/var/lib/backups is on the same file system"));
    std::fs::write(&path, spec).unwrap();
    laptop.run(apply, &SECRETS, 0);
    laptop.run("plan", &[], 0);

    // `apply` starts the first backup itself, so only a later one shows that the timer works.
    wait_for_log(hosts, "stored 0 keys");
    cli(&hosts[0], "EVAL \"for i = 1, 1000 do redis.call('HSET', i, 'n', i) end\" 0");
    wait_for_log(hosts, "stored 1000 keys");
    assert!(!laptop.run("drift", &["PASSWORD", "LOGIN"], 0).out.contains("backup"));

    // The server's user reaches neither the repository nor its password. Root can run the script by hand.
    let search = format!("grep -rls {} /etc /var /run /tmp || true", password_on_hosts("REPOSITORY"));
    let as_server = "setpriv --reuid redis --regid redis --init-groups";
    assert_eq!(hosts[1].run(&search), "/var/lib/cachewright-backup/redis-cache-7000-backup.env");
    assert_eq!(hosts[1].run(&format!("{as_server} {search}")), "");
    assert!(!hosts[1].try_run(&format!("{as_server} sh {SCRIPT} restic snapshots")).status.success());
    hosts[1].run(&format!("sh {SCRIPT}"));

    // Destroy the deployment, and deploy it again without data. The job refuses to store that.
    for host in hosts {
        host.run(
            "systemctl stop 'redis-*' && rm -rf /var/lib/redis/* /var/lib/cachewright* /etc/cachewright \
             /etc/systemd/system/redis-cache-* && systemctl daemon-reload",
        );
    }
    laptop.run(apply, &SECRETS, 0);
    assert_eq!(cli(&hosts[0], "EXISTS 1"), "0");
    assert!(!hosts[1].try_run(&format!("sh {SCRIPT}")).status.success());
    assert!(laptop.run("restore cache --yes", &[], 0).out.contains("restored 1000 keys"));
    assert_eq!(cli(&hosts[1], "HGET 1000 n"), "1000");
}
