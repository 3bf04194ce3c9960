//! A real server lets in exactly the clients that [`Entrances`] says. `diff` and `analyze` take their claims from there.

use std::process::Command;

use cachewright_model::AnyNode;
use cachewright_model::access::Entrances;
use cachewright_scan::Stack;
use cachewright_scan::existing::Fleet;
use cachewright_servers::catalog::{Release, VersionRange};
use cachewright_test_servers::files::temp_dir_with;
use cachewright_test_servers::servers::Servers;

use crate::support::cli::capture;

/// Runs in a network namespace, where a client that connects to 192.0.2.1 comes from that address, as from another host.
/// `$1` is the server and `$2` its client. Prints the reply to `PING` for loopback, and then for that address.
const SCRIPT: &str = r#"
ip link set lo up && ip addr add 192.0.2.1/32 dev lo || exit
"$1" redis.conf --unixsocket "$PWD/socket" --logfile log &
until "$2" -s socket ping >/dev/null 2>&1; do kill -0 $! || exit; done
for host in 127.0.0.1 192.0.2.1; do echo "$("$2" -h $host ping 2>&1 | head -1)"; done
kill -9 $!
"#;

#[test]
#[ignore = "needs root: run scripts/test --faults"]
fn a_server_admits_the_clients_of_its_entrances_as_root() {
    let binds = ["", "bind 127.0.0.1", "bind 0.0.0.0", "bind 192.0.2.1", "port 0"];
    let protections = ["protected-mode yes", "protected-mode no"];
    let logins = [
        "",
        "requirepass word",
        "user default on nopass ~* +@all",
        "user default on >word ~* +@all",
        "user default off",
        "user default off nopass",
    ];
    for server in Servers::far_apart().into_iter().filter(|server| server.engine.is_redis_like()) {
        let release = Release {
            engine: server.catalog_engine(),
            versions: VersionRange::exactly(server.catalog_version()),
        };
        for (bind, protection, login) in binds.iter().flat_map(|bind| {
            protections.iter().flat_map(move |protection| logins.map(|login| (bind, protection, login)))
        }) {
            let text = format!("{bind}\n{protection}\n{login}\nsave \"\"\n");
            let files = Fleet::new(Stack::from_memory(&[("redis.conf", &text)]), Some(release)).unwrap();
            let node = AnyNode::all(&files.model).next().unwrap();
            let entrances = Entrances::new(files.member(&node).config).unwrap();

            let dir = temp_dir_with(&[("redis.conf", &text)]);
            let mut command = Command::new("unshare");
            command
                .args(["--net", "sh", "-c", SCRIPT, "sh"])
                .arg(&server.binary)
                .arg(server.client.as_ref().unwrap());
            let run = capture(command.current_dir(&dir));
            let replies: Vec<&str> = run.out.lines().collect();
            let admitted: Vec<bool> =
                replies.iter().map(|reply| *reply == "PONG" || reply.starts_with("NOAUTH")).collect();
            let context = format!("{release}\n{text}{}", run.combined_output());
            assert_eq!(admitted, [entrances.admits_local_users, entrances.admits_other_hosts()], "{context}");
            assert!(!entrances.ignores_protected_mode || !run.out.contains("DENIED"), "{context}");
        }
    }
}
