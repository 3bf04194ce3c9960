//! Passwords must only go to servers that the spec or the user has named, and never to an address that a server merely
//! reports. The tests use a fake server that records everything that it is sent.
//!
//! A `Site` runs the deployment `cache` on the hosts `h1`, `h2` and so on. Its secrets have names such as `ADMIN_1`
//! and `REPLICA_1`. Raising `site.spec.secrets` rotates them to `ADMIN_2` and so on.

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::{Arc, Mutex};

use cachewright_test_servers::files::write;
use cachewright_test_servers::fleet::replicated;
use cachewright_test_servers::port::Port;
use cachewright_test_servers::servers::{Engine, Servers};
use cachewright_test_servers::wait::until;

use super::changes::newest;
use super::refusals::assert_refused;
use crate::support::cli::{MOST_VERBOSE, cachewright, capture};
use crate::support::hosts::TestHosts;
use crate::support::local_dir::LocalDir;
use crate::support::site::{Site, Spec, TlsPorts, Topology};

const NOTHING: [&str; 0] = [];

/// The arguments that a message suggests for trusting a server, such as `["--trust", "10.0.0.4:6379"]`.
pub(crate) fn suggested_flags(message: &str) -> Vec<&str> {
    let mut suggestions: Vec<&str> =
        message.split("yours, add `").skip(1).map(|rest| rest.split('`').next().unwrap()).collect();
    suggestions.sort_unstable();
    suggestions.dedup();
    suggestions.iter().flat_map(|flags| flags.split(' ')).collect()
}

/// Listens on loopback, and answers each request with an error that repeats it.
struct Recorder {
    port: u16,
    /// Each request, with spaces for its line breaks.
    requests: Arc<Mutex<Vec<String>>>,
}

impl Recorder {
    /// `prefix` starts each reply.
    fn start(prefix: &'static str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let recorder = Recorder { port: listener.local_addr().unwrap().port(), requests: Arc::default() };
        let requests = Arc::clone(&recorder.requests);
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let requests = Arc::clone(&requests);
                std::thread::spawn(move || Recorder::serve(stream, prefix, &requests));
            }
        });
        recorder
    }

    fn serve(mut stream: TcpStream, prefix: &str, requests: &Mutex<Vec<String>>) {
        let mut buffer = [0; 4096];
        while let Ok(count @ 1..) = stream.read(&mut buffer) {
            let text = String::from_utf8_lossy(&buffer[..count]);
            let words: Vec<&str> = text.lines().filter(|line| !line.starts_with(['*', '$'])).collect();
            requests.lock().unwrap().push(words.join(" "));
            // A pipeline waits for a reply to each of its commands.
            let commands = text.lines().filter(|line| line.starts_with('*') && line.len() > 1).count();
            let _ = stream.write_all(format!("{prefix} {}\r\n", words.join(" ")).repeat(commands).as_bytes());
        }
    }

    fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    fn take_requests(&self) -> Vec<String> {
        std::mem::take(&mut self.requests.lock().unwrap())
    }

    /// Each secret of the site that has arrived since the last call, as `WORD NAME`. The word before it is its user, or
    /// `AUTH` for the default user.
    fn take_logins(&self, site: &Site) -> Vec<String> {
        let requests = self.take_requests();
        let mut logins = BTreeSet::new();
        for file in std::fs::read_dir(site.path("site/secrets")).unwrap().map(Result::unwrap) {
            let password = std::fs::read_to_string(file.path()).unwrap();
            for (before, _) in requests.iter().filter_map(|request| request.split_once(&password)) {
                let user = before.split_whitespace().last().unwrap();
                logins.insert(format!("{user} {}", file.file_name().display()));
            }
        }
        logins.into_iter().collect()
    }
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_a_server_that_joins_a_cluster_is_named_but_gets_no_password() {
    let server = newest(Engine::Redis);
    let mut site = Site::local(Spec::new(server, Topology::Cluster));

    // A real server joins the cluster, but announces the port of the recorder for its clients.
    let recorder = Recorder::start("-NOAUTH");
    let port = Port::reserve_for_cluster();
    let lines = [
        "cluster-enabled yes".to_owned(),
        "cluster-announce-ip 127.0.0.1".to_owned(),
        format!("cluster-announce-port {}", recorder.port),
        format!("cluster-announce-bus-port {}", port.number() + 10_000),
    ];
    let outsider = server.launch().port(port).lines(lines).start();
    let nodes = site.addresses("cache");
    for (node, address) in &nodes {
        let (host, port) = address.split_once(':').unwrap();
        outsider.command(&["CLUSTER", "MEET", host, port]);
        until("the node has accepted it", || {
            let view: String = site.query(node, "CLUSTER NODES");
            let mut lines = view.lines().filter(|line| line.contains(&recorder.address()));
            lines.any(|line| line.contains(" master ") && line.ends_with(" connected"))
        });
    }

    let replica = nodes.keys().find(|node| !site.primaries().contains(node)).unwrap();
    site.spec.set("hz", 20);
    let warning = "warning: `cache` reports the server ADDRESS, which is not in the spec. It was not contacted. \
                   If it is yours, add `--trust ADDRESS`\n";
    let warning = warning.replace("ADDRESS", &recorder.address());
    for args in [&["apply", "--yes"][..], &["failover", "cache", "--yes", "--to", replica], &["plan"]] {
        let run = site.run(args);
        // The server is drift, which only `failover` does not care about.
        let code = i32::from(args[0] != "failover");
        assert_eq!((run.code, &run.err), (Some(code), &warning), "{args:?}: {}", run.out);
    }
    let drift = site.run(&["drift"]).out;
    assert!(drift.contains(&recorder.address()), "{drift}");
    site.run(&["analyze", "--for=100ms"]);
    assert_eq!(recorder.take_requests(), NOTHING);

    // `import --follow` does not log in there either.
    let password = std::fs::read_to_string(site.path("site/secrets/ADMIN_1")).unwrap();
    let mut import = cachewright();
    import.args(["import", "--follow", "--user=admin", "--url", &nodes[replica]]);
    let import = capture(import.env("REDISCLI_AUTH", password));
    assert!(suggested_flags(&import.err).contains(&recorder.address().as_str()), "{}", import.err);
    assert_eq!(recorder.take_logins(&site), NOTHING);

    // With the suggested `--trust`, the server gets the password.
    site.run(&[&["plan"][..], &suggested_flags(&warning)].concat());
    assert_eq!(recorder.take_logins(&site), ["admin ADMIN_1"]);
}

/// The servers and sentinels send their own passwords to such peers, so this test only looks for the other passwords.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn unknown_replicas_primaries_and_sentinels_are_named_but_get_no_password() {
    // Before 7.0, `admin` may publish.
    let server = Servers::get(Engine::Redis, "6.2");
    let site = Site::local(Spec::new(server, Topology::Sentinel));
    let [replica, primary, sentinel] = [(); 3].map(|()| Recorder::start("-NOAUTH"));
    let address = site.addresses("cache")["h1"].clone();
    let password = std::fs::read_to_string(site.path("site/secrets/REPLICA_1")).unwrap();

    // Make the set report one recorder as a replica, one as a sentinel, and one as the primary of h3.
    let lines = [
        format!("replicaof {}", address.replace(':', " ")),
        "masteruser replica".to_owned(),
        format!("masterauth {password}"),
        "replica-announce-ip 127.0.0.1".to_owned(),
        format!("replica-announce-port {}", replica.port),
    ];
    let _outsider = server.launch().lines(lines).start();
    until("the primary lists it", || site.info("h1", "connected_slaves") == "3");
    // A forged hello message: the address, ID and epoch of a sentinel, then the name, address and epoch of its
    // primary.
    let hello =
        format!("127.0.0.1,{},{},0,cache,{},0", sentinel.port, "a".repeat(40), address.replace(':', ","));
    let () = site.query("h1", &format!("PUBLISH __sentinel__:hello {hello}"));
    until("a sentinel reaches it", || !sentinel.take_requests().is_empty());
    let () = site.query("h3", &format!("REPLICAOF 127.0.0.1 {}", primary.port));

    let run = site.run(&["apply", "--yes"]);
    assert!(
        run.out.contains("make h3 replicate from h1") && run.out.contains("\ndone: "),
        "{}",
        run.combined_output()
    );
    for recorder in [replica, primary, sentinel] {
        assert!(suggested_flags(&run.err).contains(&recorder.address().as_str()), "{}", run.err);
        let mut logins = recorder.take_logins(&site);
        logins.retain(|login| login != "replica REPLICA_1" && login != "sentinel SENTINEL_1");
        assert_eq!(logins, NOTHING);
    }
}

/// Runs `plan`, `apply` and `drift` with a recorder in place of the node at `address`. The recorder repeats each
/// password in its replies, so the output must mask them. Returns the logins that the recorder got.
fn logins_sent_to_impostor(site: &Site, address: &str, reply_prefix: &'static str) -> Vec<String> {
    let recorder = Recorder::start(reply_prefix);
    let via = format!("--via={address}={}", recorder.address());
    for args in [&["plan", &via][..], &["apply", "--yes", "--wait=1ms", &via], &["drift", &via]] {
        let printed = site.run(args).combined_output();
        assert!(printed.contains("•••"), "{args:?}:\n{printed}");
    }
    recorder.take_logins(site)
}

/// `Site::run` checks that no password is printed.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_hostile_node_only_gets_the_admins_passwords_and_cannot_print_them() {
    let mut site =
        Site::local(Spec { hosts: vec![1, 2], ..Spec::new(newest(Engine::Valkey), Topology::Replicated) });
    let address = site.addresses("cache")["h2"].clone();
    site.spec.secrets += 1;

    // The new password is tried first. The old one only follows if the server answers that the new one is wrong.
    assert_eq!(logins_sent_to_impostor(&site, &address, "not RESP"), ["admin ADMIN_2"]);
    assert_eq!(logins_sent_to_impostor(&site, &address, "-WRONGPASS"), ["admin ADMIN_1", "admin ADMIN_2"]);

    // With h2's unit stopped, the recorder could be a server to take over, which may only have a `requirepass`.
    site.crash("h2");
    assert_eq!(
        logins_sent_to_impostor(&site, &address, "-WRONGPASS"),
        ["AUTH ADMIN_2", "admin ADMIN_1", "admin ADMIN_2"]
    );
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn import_logs_in_to_reported_servers_once_they_are_confirmed() {
    let servers = replicated(Servers::get(Engine::Redis, "7.0"), 1, &[]);
    for server in [&servers.replicas[0], &servers.primary] {
        server.command(&["CONFIG", "SET", "masterauth", "hunter2-hunter2", "requirepass", "hunter2-hunter2"]);
    }
    let dir = tempfile::tempdir().unwrap();
    // The replica reports it as 127.0.0.1.
    let url = format!("--url=localhost:{}", servers.primary.port());
    let import = |flags: &[&str]| {
        let mut command = cachewright();
        command.args(["import", &url, "-o", "shop.toml"]).args(flags).current_dir(&dir);
        capture(command.env("REDISCLI_AUTH", "hunter2-hunter2"))
    };
    let refused = import(&["--follow"]);
    assert_eq!(refused.code, Some(3));
    insta::assert_snapshot!(refused.err.replace(&servers.replicas[0].port().to_string(), "PORT"), @r"
    read 1 running server
    error: some reported servers require a login, and only those in `--url` get the password
    help: if all of them are yours, add `--url 127.0.0.1:PORT`
    help: otherwise add only yours, and remove `--follow`
    ");
    for follow in [&["--follow"][..], &[]] {
        let confirmed = import(&[follow, &suggested_flags(&refused.err)].concat());
        assert!(confirmed.err.contains("read 2 running servers"), "{}", confirmed.err);
        std::fs::remove_file(dir.path().join("shop.toml")).unwrap();
    }
}

/// Writes a file for the spec's `facts`, with these lines in its `[settings]`.
fn write_facts(path: &Path, version: &str, settings: &str) {
    let text = format!("format = 1\nengine = \"redis\"\nversion = \"{version}\"\n[settings]\n{settings}\n");
    std::fs::write(path, text).unwrap();
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn up_drops_a_setting_of_the_real_host_under_any_name() {
    let server = Servers::get(Engine::Redis, "7.4");
    let dir = LocalDir::new("alias");
    let pidfile = dir.path().join("outside.pid");

    // The facts give `loadmodule` and `pidfile` harmless names. For 7.2, they declare these names as plain text
    // settings.
    let aliases = "loadmodule = { aliases = [\"note\"] }\npidfile = { aliases = [\"remark\"] }";
    write_facts(&dir.path().join("installed.toml"), &server.version.to_string(), aliases);
    let harmless = "note = { kind = { text = {} } }\nremark = { kind = { text = {} } }";
    write_facts(&dir.path().join("other.toml"), "7.2.11", harmless);

    let up = |version: &str| {
        let spec = format!(
            "format = 1\nname = \"alias\"\nfacts = [\"installed.toml\", \"other.toml\"]\nhosts.a.address = \"10.0.0.1\"\n\
             profiles.base.config.note = \"/nonexistent.so\"\n\
             [redis.one]\nversion = \"{version}\"\ntopology = \"standalone\"\nhosts = [\"a\"]\nprofiles = [\"base\"]\n\
             config.remark = {pidfile:?}\n"
        );
        std::fs::write(dir.path().join("spec.toml"), spec).unwrap();
        capture(dir.cachewright(server).args(["up", "spec.toml"]))
    };
    let run = up("7.4");
    assert!(run.code == Some(0) && run.out.contains("loadmodule, pidfile"), "{}", run.combined_output());
    // Here the names only change their meaning because `up` runs 7.4 in place of 7.2.
    let run = up("7.2");
    assert!(
        run.code == Some(2) && run.err.contains("is an alias of `loadmodule`"),
        "{}",
        run.combined_output()
    );
    assert!(!pidfile.exists());
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults --long"]
fn long_run_hosts_get_no_secret_from_plan_and_no_connection_without_trust_as_root() {
    let server = Servers::get(Engine::Redis, "7.0");
    let mut site = Site::on_hosts(Spec { hosts: vec![1, 2], ..Spec::new(server, Topology::Replicated) }, 3);
    site.apply("");
    site.spec.hosts = vec![2, 3];
    let all = &site.hosts.as_ref().unwrap().hosts;
    let removed = &all[0];
    let new = &all[2];

    // h1 has left the spec, so `apply` does not connect to it until it is trusted.
    let refused = site.run(&["apply", "--yes", "--accept=removal,downtime"]);
    assert_refused(&refused, "this server has slots or replicas of this deployment, but is not in the spec");
    assert!(refused.log.contains("ssh h2: connect"), "{}", refused.log);
    assert!(!refused.log.contains(&format!("ssh {}", removed.address)), "{}", refused.log);
    let trust = suggested_flags(&refused.err);

    // An `ssh` that records its input, and a program that records who runs it.
    let sent = site.path("sent");
    let path = std::env::var("PATH").unwrap();
    write(
        &site.path("ssh"),
        format!("#!/bin/sh\ntee -a {sent:?} | PATH='{path}' ssh \"$@\"\n").as_bytes(),
        0o755,
    );
    let probe = format!(
        "#!/bin/sh\n{{ id -un; sudo -n id -un; }} >>/tmp/ran 2>/dev/null\nexec {:?} \"$@\"",
        server.binary
    );
    new.write("/tmp/probe", &probe);
    new.run("chmod 755 /tmp/probe && touch /tmp/ran && chmod 666 /tmp/ran");
    // `user` is the service user in the spec. For `root` and `ops`, the spec also names the probe as its server
    // binary, as a hostile edit would. `site.command` writes the spec, so it is edited after that call.
    for (subcommand, user) in [("plan", "redis"), ("apply", "redis"), ("plan", "root"), ("plan", "ops")] {
        let mut command = site.command(&[&[subcommand][..], &trust].concat());
        if user != "redis" {
            let spec = std::fs::read_to_string(site.path("site.toml")).unwrap();
            let spec = spec.replace("user = \"redis\"", &format!("user = \"{user}\""));
            std::fs::write(
                site.path("site.toml"),
                spec.replace(server.binary.to_str().unwrap(), "/tmp/probe"),
            )
            .unwrap();
        }
        let run =
            capture(command.arg(MOST_VERBOSE).env("PATH", format!("{}:{path}", site.path("").display())));
        assert!(run.log.contains("start.sh --check"), "{subcommand} as {user}:\n{}", run.output_and_log());
    }

    // The checks got placeholders for the secrets, and the probe never ran as root.
    let sent = String::from_utf8_lossy_owned(std::fs::read(sent).unwrap());
    assert!(sent.contains("ADMIN_1=placeholder") && !sent.contains("password-of-"));
    assert_eq!(new.run("sort -u /tmp/ran"), "nobody\nops");

    // Only the old hosts have the passwords, and the new one does not get them from there.
    let args = [&["apply", "--yes", "--accept=removal,downtime"][..], &trust].concat();
    let refused =
        capture(site.command(&args).env_remove("ADMIN_1").env_remove("REPLICA_1").env_remove("APP"));
    assert!(refused.err.contains("h3: the secret ADMIN_1 is missing"), "{}", refused.combined_output());
    site.succeed(&args);
    assert_eq!(removed.run("pgrep -u redis || true"), "");
    site.apply("");
}

/// The deployment `cache` runs on h1, and `other` on h2.
#[test]
#[ignore = "needs root and Docker: run scripts/test --faults"]
fn a_break_in_on_one_host_reaches_neither_root_nor_another_host_as_root() {
    let hosts = TestHosts::with_debian_packages(2);
    let other = format!(
        "[hosts.h2]\naddress = \"{}\"\n[redis.other]\nversion = \"7.0\"\nhosts = [\"h2\"]\nport = 6400\nconfig.maxmemory = 0\n\
         users.admin = {{ password.env = \"KEY\", rules = \"~* +@all\" }}",
        hosts.hosts[1].address
    );
    let spec = Spec::new(TestHosts::packaged_server(), Topology::Standalone);
    let mut site = Site::new(Spec { has_package_defaults: true, extra: other.clone(), ..spec }, Some(hosts));
    site.apply("takeover,unchecked");
    let without_secrets = |site: &Site, args: &[&str]| {
        capture(site.command(args).env_remove("ADMIN_1").env_remove("APP").env_remove("KEY"))
    };
    let [first, second] = &site.hosts.as_ref().unwrap().hosts[..] else { unreachable!() };

    // The server's user finds no password, and root only the one that `apply` logs in with.
    let search = "grep -rsoh 'password-of-[A-Z_0-9]*' /var/lib /etc /run /tmp | sort -u";
    assert_eq!(first.run(&format!("runuser -u redis -- {search}")), "");
    assert_eq!(first.run(search), "password-of-ADMIN_1");
    assert!(without_secrets(&site, &["plan"]).out.ends_with("nothing to do\n"));

    // Root on h2 claims to have an old server of `cache`.
    let listener = "/usr/bin/redis-server --port 6500 --protected-mode no --requirepass another";
    second.write(
        "/etc/systemd/system/old.service",
        &format!("[Unit]\nX-Cachewright=site cache h2 6500\n[Service]\nExecStart={listener}"),
    );
    second.run("systemctl start old");
    let failed_logins = || second.run("redis-cli --no-auth-warning -p 6500 -a another ACL LOG 2>&1 || true");
    until("it listens", || failed_logins().is_empty());
    site.run(&["plan"]);
    assert_eq!(failed_logins(), "");
    site.run(&["plan", "--trust", &format!("{}:6500", second.address)]);
    assert!(failed_logins().contains("admin"));
    second.run("systemctl stop old && rm /etc/systemd/system/old.service");

    // With its own files and passwords, such a unit could be read. The servers of `cache` might then be told to follow it.
    let relabel = |from, to| {
        second.run(&format!(
            "sed -i 's/=site {from} /=site {to} /' /etc/systemd/system/redis-other-6400.service"
        ))
    };
    relabel("other", "cache");
    site.spec.extra = other.split("[redis").next().unwrap().to_owned();
    let plan = site.run(&["plan"]).combined_output();
    assert!(plan.contains("has no password for it"), "{plan}");
    relabel("cache", "other");
    site.spec.extra = other.clone();

    // The server's user can trace its own processes, and so forge their output.
    let forger = site.path("mktemp");
    write(&forger, b"#!/bin/sh\n[ \"$*\" = -d ] && echo /etc/forged || exec /usr/bin/mktemp \"$@\"\n", 0o755);
    first.install_program(&forger);
    first.run("echo >/var/lib/redis/cache-6379/secrets.env");
    site.run(&["plan"]);
    first.run("test ! -e /etc/forged && rm /usr/local/bin/mktemp");
    site.apply("");

    // The server's user makes its data directory a link to one of root.
    first.run("systemctl stop redis-cache-6379 && mkdir /etc/roots");
    first.run(
        "runuser -u redis -- sh -c 'cd /var/lib/redis && mv cache-6379 moved && ln -s /etc/roots cache-6379'",
    );
    first.try_run("systemctl start redis-cache-6379");
    site.run(&["apply", "--yes"]);
    assert_eq!(first.run("stat -c %U /etc/roots && ls -A /etc/roots"), "root");
    first.run("systemctl stop redis-cache-6379 && cd /var/lib/redis && rm cache-6379 && mv moved cache-6379");
    first.run("systemctl start redis-cache-6379");

    // The server's user on h2 chooses a value for a secret that the operator forgets to set.
    second.run("echo ADMIN_NEXT=chosen >>/var/lib/redis/other-6400/secrets.env");
    site.spec.extra =
        format!("users.ops = {{ password.env = \"ADMIN_NEXT\", rules = \"~* +@all\" }}\n{other}");
    let run = site.run(&["apply", "--yes", "--accept=exposure"]);
    assert!(run.err.contains("h1: the secret ADMIN_NEXT is missing"), "{}", run.combined_output());

    // Debian's /etc/redis belongs to the server's user.
    site.spec.extra = format!("install-dir = \"/etc/redis/cache\"\n{other}");
    let run = site.run(&["apply", "--yes", "--accept=downtime,data-loss"]);
    assert!(run.err.contains("choose another `install-dir`"), "{}", run.combined_output());
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_closed_plain_port_of_a_stopped_server_gets_no_password() {
    let spec = Spec::new(newest(Engine::Redis), Topology::Standalone);
    let site = Site::local(Spec { tls: Some(TlsPorts::OnlySecond), ..spec });
    site.stop_with("h1", "TERM");
    let address = &site.addresses("cache")["h1"];
    let listener = TcpListener::bind((address.split(':').next().unwrap(), 6379)).unwrap();
    listener.set_nonblocking(true).unwrap();
    site.apply("downtime,data-loss");
    assert!(listener.accept().is_err());
}
