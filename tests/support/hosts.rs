//! Test hosts: Docker containers that run Debian with systemd and sshd, on a network without a route to the outside.
//! They see the test servers at the same path as the tests.
//!
//! They are ordinary in the ways that have broken fleets. Each has a DNS name, and resolves its own to 127.0.1.1. Other
//! names are slow to resolve. The umask is 027, and `LANG` names a locale that is missing.

use std::io::Write as _;
use std::ops::Range;
use std::path::Path;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use std::sync::LazyLock;
use std::time::Duration;

use cachewright_test_servers::files::repo_path;
use cachewright_test_servers::logs;
use cachewright_test_servers::servers::{Engine, Server, Version};
use cachewright_test_servers::tools::{run_successfully, tool_path};
use cachewright_test_servers::wait::until;
use tempfile::TempDir;

use super::cuts::Machine;
use super::dns::{DOMAIN, DnsServer};

/// The first command of a host. Docker mounts the cgroups read-only, but systemd needs to create its own.
const BOOT: &str = "for user in redis valkey memcache; do useradd --system --user-group $user; done
    useradd --create-home ops && echo 'ops ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/ops && systemctl disable memcached
    printf %s \"$RESOLV_CONF\" >/etc/resolv.conf
    printf '127.0.0.1 localhost\\n127.0.1.1 %s %s\\n' $DNS_NAME ${DNS_NAME%%.*} >/etc/hosts
    echo 'session optional pam_umask.so umask=0027' >>/etc/pam.d/common-session
    echo LANG=xx_YY.UTF-8 | tee /etc/locale.conf >/etc/default/locale
    umount -R /sys/fs/cgroup && mount -t cgroup2 cgroup2 /sys/fs/cgroup && exec /lib/systemd/systemd";

/// The options of `docker run` for a container in which systemd is the init process.
const SYSTEMD_OPTIONS: [&str; 6] = [
    "--cap-add=SYS_ADMIN",
    // As on a real host, root may look at the processes of other users.
    "--cap-add=SYS_PTRACE",
    "--cgroupns=private",
    "--tmpfs=/run",
    "--env=container=docker",
    "--stop-signal=RTMIN+3",
];

/// The name and the command of each log of a host. In the whole journal, ssh and sudo drown out the servers.
const LOGS: [(&str, &str); 2] = [
    ("journal", "journalctl -o short-precise"),
    (
        "servers",
        "journalctl -q -o short-precise -u 'redis*' -u 'valkey*' -u 'memcached*'
        find /var/log /var/lib -name '*.log' ! -name dpkg.log ! -name alternatives.log ! -path '*/apt/*' \\
            -exec tail -v -n +1 {} +",
    ),
];

/// Running hosts, with ssh access from this machine. Dropping it removes their containers and network.
pub(crate) struct TestHosts {
    network: String,
    dns: DnsServer,
    /// Has a key and a configuration for ssh.
    dir: TempDir,
    pub(crate) hosts: Vec<TestHost>,
}

pub(crate) struct TestHost {
    container: String,
    /// `h1`, `h2` and so on.
    pub(crate) name: String,
    pub(crate) address: String,
}

impl TestHosts {
    /// Hosts without a server package.
    pub(crate) fn start(count: usize) -> Self {
        // Some storage drivers make every start of a program and every `fsync` very slow.
        Self::boot(count, "host", ["--tmpfs=/var/lib:mode=755", "--tmpfs=/var/log:mode=755"])
    }

    /// Hosts as `apt install redis-server redis-sentinel` leaves them, with both running. They keep their data in a reboot.
    /// memcached is installed too, but stopped.
    pub(crate) fn with_debian_packages(count: usize) -> Self {
        Self::boot(count, "debian-host", ["--volume=/var/lib", "--volume=/var/log"])
    }

    /// The Redis of [`Self::with_debian_packages`]. Its paths are those on the hosts.
    pub(crate) fn packaged_server() -> &'static Server {
        static SERVER: LazyLock<Server> = LazyLock::new(|| Server {
            engine: Engine::Redis,
            version: Version(7, 0, 15),
            binary: "/usr/bin/redis-server".into(),
            client: Some("/usr/bin/redis-cli".into()),
        });
        &SERVER
    }

    /// `tool` is the directory below `.tools` that has their file system, and `var_mounts` are Docker's options for
    /// /var/lib and /var/log.
    fn boot(count: usize, tool: &str, var_mounts: [&str; 2]) -> Self {
        let network = format!("cachewright-{}-{}", std::process::id(), fastrand::u32(..));
        let prefix = create_network(&network);
        let address = |number: usize| format!("{prefix}.{}", 10 + number);
        let records =
            (1..=count).map(|number| (format!("h{number}.{DOMAIN}"), address(number).parse().unwrap()));
        // This machine has the first address of the network.
        let dns = DnsServer::start(&format!("{prefix}.1"), records.collect());
        // From here on, dropping `test_hosts` cleans up after a panic.
        let mut test_hosts = TestHosts { network, dns, dir: TempDir::new().unwrap(), hosts: Vec::new() };
        test_hosts.dns.use_in_this_thread(test_hosts.dir.path());
        let image = image(tool);
        let servers = repo_path(".servers").canonicalize().unwrap();
        let servers_mount = format!("--volume={0}:{0}:ro", servers.display());
        // All hosts share one unpacked /usr: see `image`.
        let usr_mount = format!("--volume={}:/usr:ro", tool_path(&format!("{tool}/usr")).display());
        let mounts = [&servers_mount, &usr_mount, "--tmpfs=/tmp:exec", var_mounts[0], var_mounts[1]];
        for number in 1..=count {
            let host = TestHost::start(format!("h{number}"), address(number), &test_hosts, &image, &mounts);
            test_hosts.hosts.push(host);
        }
        test_hosts.set_up_ssh();
        test_hosts
    }

    /// Creates a key, authorizes it on every host, and writes [`Self::ssh_config`].
    fn set_up_ssh(&self) {
        let key = self.dir.path().join("key");
        run_successfully(Command::new("ssh-keygen").args(["-q", "-t", "ed25519", "-N", "", "-f"]).arg(&key));
        let public_key = std::fs::read_to_string(key.with_extension("pub")).unwrap();
        let mut config = String::new();
        for host in &self.hosts {
            host.wait_for_sshd();
            host.write("/home/ops/.ssh/authorized_keys", &public_key);
            config.extend(["Host ", &host.name, "\n  HostName ", &host.address, "\n"]);
        }
        let shared = "User ops\n  StrictHostKeyChecking no\n  UserKnownHostsFile /dev/null\n  BatchMode yes";
        let config = format!("{config}Host *\n  {shared}\n  IdentityFile {}\n", key.display());
        std::fs::write(self.ssh_config(), config).unwrap();
    }

    /// Lets root on `client` log in to all hosts, as this machine does.
    pub(crate) fn allow_ssh_from(&self, client: &TestHost) {
        let key = self.dir.path().join("key");
        client.write(&key.to_string_lossy(), &std::fs::read_to_string(&key).unwrap());
        client.run(&format!("chmod 600 {}", key.display()));
        client.write("/root/.ssh/config", &std::fs::read_to_string(self.ssh_config()).unwrap());
    }

    /// Takes the address from a host while `action` runs.
    pub(crate) fn without_address(&self, host: &TestHost, action: impl FnOnce()) {
        docker(&["network", "disconnect", &self.network, &host.container]);
        action();
        docker(&["network", "connect", "--ip", &host.address, &self.network, &host.container]);
    }

    /// From now on, only the hosts can resolve each other's names.
    pub(crate) fn hide_names(&self) {
        std::fs::write(self.dir.path().join("resolv.conf"), "nameserver 127.0.0.254\n").unwrap();
    }

    /// Shuts the hosts with these indexes down at the same time, and boots them again.
    pub(crate) fn reboot(&self, indexes: Range<usize>) {
        self.reboot_slowly(indexes, Duration::ZERO);
    }

    /// Like [`Self::reboot`], and keeps the hosts off the network for a while, as real machines are.
    pub(crate) fn reboot_slowly(&self, indexes: Range<usize>, downtime: Duration) {
        let hosts: Vec<&TestHost> = self.hosts[indexes].iter().collect();
        Self::shut_down(&hosts);
        std::thread::sleep(downtime);
        Self::power_on(&hosts);
    }

    pub(crate) fn shut_down(hosts: &[&TestHost]) {
        let containers: Vec<&str> = hosts.iter().map(|host| host.container.as_str()).collect();
        docker(&[&["stop", "-t", "60"][..], &containers].concat());
    }

    pub(crate) fn power_on(hosts: &[&TestHost]) {
        let containers: Vec<&str> = hosts.iter().map(|host| host.container.as_str()).collect();
        docker(&[&["start"][..], &containers].concat());
        for host in hosts {
            host.wait_for_sshd();
        }
    }

    /// The path of an ssh configuration that logs in to the hosts as `ops`, who may use sudo.
    pub(crate) fn ssh_config(&self) -> PathBuf {
        self.dir.path().join("config")
    }

    pub(crate) fn keep_logs(&self) {
        for TestHost { container, .. } in &self.hosts {
            for (name, script) in LOGS {
                let mut docker = Command::new("docker");
                docker.args(["exec", container, "sh", "-c", script]);
                logs::keep_output(&format!("{container}-{name}"), &mut docker);
            }
        }
    }
}

impl Drop for TestHosts {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.keep_logs();
        }
        let containers = self.hosts.iter().map(|host| &host.container);
        let _ = Command::new("docker").args(["rm", "--force", "--volumes"]).args(containers).output();
        let _ = Command::new("docker").args(["network", "rm", &self.network]).output();
    }
}

impl TestHost {
    /// Starts the container, and returns before it has booted.
    fn start(name: String, address: String, all: &TestHosts, image: &str, mounts: &[&str]) -> Self {
        let network = &all.network;
        let resolver = format!("--env=RESOLV_CONF={}", all.dns.resolv_conf());
        let dns_name = format!("--env=DNS_NAME={name}.{DOMAIN}");
        let container = format!("{network}-{name}");
        let mut args = vec!["run", "--detach", "--network", network, "--ip", &address, &resolver, &dns_name];
        // Docker's AppArmor profile forbids the mounts that systemd needs.
        if docker(&["info", "--format={{.SecurityOptions}}"]).contains("apparmor") {
            args.push("--security-opt=apparmor=unconfined");
        }
        args.extend(["--name", &container, "--hostname", &name]);
        args.extend(SYSTEMD_OPTIONS);
        args.extend(mounts);
        args.extend([image, "sh", "-c", BOOT]);
        docker(&args);
        TestHost { container, name, address }
    }

    pub(crate) fn dns_name(&self) -> String {
        format!("{}.{DOMAIN}", self.name)
    }

    fn wait_for_sshd(&self) {
        until("sshd runs", || {
            self.try_run("systemctl is-active ssh && test ! -e /run/nologin").status.success()
        });
    }

    pub(crate) fn power_off(&self) {
        docker(&["kill", &self.container]);
    }

    /// Valid until the host reboots.
    pub(crate) fn machine(&self) -> Machine {
        let process = docker(&["inspect", "--format={{.State.Pid}}", &self.container]);
        Machine { address: self.address.clone(), process }
    }

    /// Runs a shell script as root.
    pub(crate) fn try_run(&self, script: &str) -> Output {
        let mut docker = Command::new("docker");
        docker.args(["exec", "--interactive", &self.container, "sh", "-e"]);
        let mut child =
            docker.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let _ = child.stdin.take().unwrap().write_all(script.as_bytes());
        child.wait_with_output().unwrap()
    }

    /// Like [`Self::try_run`], for a script that must succeed. Returns its output.
    #[track_caller]
    pub(crate) fn run(&self, script: &str) -> String {
        let output = self.try_run(script);
        assert!(
            output.status.success(),
            "{}: {script}\n{}",
            self.name,
            super::cli::stdout_and_stderr(&output)
        );
        String::from_utf8_lossy(&output.stdout).trim_end().to_owned()
    }

    /// Copies a program of this machine to /usr/local/bin, and hides what was there. All hosts share a read-only /usr.
    pub(crate) fn install_program(&self, program: &Path) {
        let target = format!("/usr/local/bin/{}", program.file_name().unwrap().display());
        let script =
            format!("mount -t tmpfs -o mode=755 tmpfs /usr/local/bin && cat >{target} && chmod 755 {target}");
        let mut docker = Command::new("docker");
        docker.args(["exec", "--interactive", &self.container, "sh", "-c", &script]);
        run_successfully(docker.stdin(std::fs::File::open(program).unwrap()));
    }

    pub(crate) fn write(&self, path: &str, text: &str) {
        self.run(&format!(
            "mkdir -p \"$(dirname {path})\"; cat > {path} <<'END'\n{}\nEND\n",
            text.trim_end()
        ));
    }
}

/// The tag of the image, which is imported on first use and then kept. Also unpacks the archive's `usr` next to it,
/// which the hosts mount.
fn image(tool: &str) -> String {
    let archive = tool_path(&format!("{tool}/root.tar"));
    // Tests run in parallel processes, and only one of them may unpack and import.
    let lock = std::fs::File::open(&archive).unwrap();
    lock.lock().unwrap();
    let id = std::fs::read_to_string(archive.with_file_name("root.id")).unwrap();
    let tag = format!("cachewright-test-host:{id}");
    if !archive.with_file_name("usr").exists() {
        let staging = TempDir::new_in(archive.with_file_name("")).unwrap();
        run_successfully(Command::new("tar").arg("-xf").arg(&archive).arg("./usr").current_dir(&staging));
        std::fs::rename(staging.path().join("usr"), archive.with_file_name("usr")).unwrap();
    }
    if docker(&["images", "--quiet", &tag]).is_empty() {
        docker(&["import", archive.to_str().unwrap(), &tag]);
    }
    tag
}

/// Creates a Docker network without a route to the outside. Returns the first three numbers of its addresses.
pub(crate) fn create_network(name: &str) -> String {
    let try_create = |prefix: &String| {
        let subnet = format!("--subnet={prefix}.0/24");
        let mut docker = Command::new("docker");
        docker.args(["network", "create", "--internal", &subnet, name]).output().unwrap().status.success()
    };
    // Another network may already have the subnet, so try random ones.
    (0..20).map(|_| format!("10.213.{}", fastrand::u8(..))).find(try_create).unwrap()
}

fn docker(args: &[&str]) -> String {
    run_successfully(Command::new("docker").args(args)).trim().to_owned()
}
