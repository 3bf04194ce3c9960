//! Running sentinels get a new login for each other, one at a time, and can fail over all the while.

use std::process::Command;

use cachewright_test_servers::files::repo_path;
use cachewright_test_servers::servers::{Engine, Server, Servers};
use cachewright_test_servers::tools::{Background, run_successfully};
use cachewright_test_servers::wait::until;

use super::changes::newest;
use crate::support::site::{SENTINELS, Site, Spec};

/// The sentinels log in to each other with the password of their clients.
const ONE_LOGIN: &str = "config = { requirepass.env = \"CLIENT\", sentinel-pass.env = \"CLIENT\" }";
const OWN_LOGIN: &str = "config.requirepass.env = \"CLIENT\"";

fn start(server: &'static Server, sentinel_keys: &'static str) -> Site {
    Site::local(Spec { sentinel_keys, persists: true, ..Spec::with_quick_failover(server) })
}

/// Takes away the sentinel on h2. With a new login on h1 only, a failover then needs the votes of a new and an old one.
fn assert_mixed_set_fails_over(site: &Site) {
    site.signal_in(SENTINELS, "h2", "KILL");
    site.crash("h1");
    wait_for_promotion(site);
}

fn wait_for_promotion(site: &Site) {
    // Sentinel disconnects the clients of the server that it promotes.
    let role = |node| {
        redis::cmd("INFO").query::<redis::InfoDict>(&mut site.try_connect(node).ok()?).ok()?.get("role")
    };
    until("a replica is promoted", || ["h2", "h3"].map(role).contains(&Some("master".to_owned())));
}

fn publish_as_client(site: &Site, node: &str) -> redis::RedisResult<()> {
    let mut client = site.access("default", "CLIENT").connect(&site.addresses(SENTINELS)[node], true)?;
    redis::cmd("PUBLISH").arg("__sentinel__:hello").arg("").exec(&mut client)
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_sentinels_get_their_own_login_and_keep_their_quorum() {
    for server in [Servers::get(Engine::Redis, "6.2"), newest(Engine::Valkey)] {
        let mut site = start(server, ONE_LOGIN);
        assert_eq!(publish_as_client(&site, "h3"), Ok(()));
        site.spec.sentinel_keys = OWN_LOGIN;
        site.succeed(&["apply", "sentinels-main/h1", "--yes", "--accept=exposure,lockout"]);
        assert_mixed_set_fails_over(&site);
        site.apply("exposure,lockout");
        for node in ["h1", "h2", "h3"] {
            assert_eq!(publish_as_client(&site, node).unwrap_err().code(), Some("NOPERM"), "{server}");
        }
    }
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_sentinels_get_a_new_password_and_keep_their_quorum() {
    let mut site = start(newest(Engine::Redis), OWN_LOGIN);
    site.spec.secrets += 1;
    site.apply("lockout");

    // In steps, as without `apply`: first the servers accept both passwords, and then the sentinels change.
    site.spec.extra = "users.sentinel.password = [{ env = \"SENTINEL_2\" }, { env = \"NEXT\" }]".to_owned();
    site.apply("");
    site.signal_in(SENTINELS, "h1", "TERM");
    until("the sentinel has exited", || !site.is_running(SENTINELS, "h1"));
    let [prepare, start] = ["ExecStartPre=", "ExecStart="].map(|key| site.unit_setting(SENTINELS, "h1", key));
    run_successfully(Command::new(prepare).env("SENTINEL_2", site.access("sentinel", "NEXT").password));
    let _sentinel = Background::start(Command::new("sh").args(["-c", &format!("exec {start}")]));
    assert_mixed_set_fails_over(&site);
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_the_documented_commands_give_running_sentinels_their_own_login() {
    for server in [Servers::get(Engine::Redis, "6.2"), newest(Engine::Redis)] {
        let site = start(server, ONE_LOGIN);
        let addresses = site.addresses(SENTINELS);
        let hosts: Vec<&str> = addresses.values().map(|address| address.trim_end_matches(":26379")).collect();
        let path = format!("{}:/usr/bin:/bin", server.binary.parent().unwrap().display());
        let mut shell = Command::new("sh");
        shell
            .arg(repo_path("examples/scripts/sentinel-logins.sh"))
            .env("PATH", path)
            .env("SENTINELS", hosts.join(" "));
        shell.env("SENTINEL_CLIENT_PASSWORD", site.access("default", "CLIENT").password);
        run_successfully(shell.env("SENTINEL_PASSWORD", site.access("sentinel", "SENTINEL_1").password));

        assert_eq!(publish_as_client(&site, "h1").unwrap_err().code(), Some("NOPERM"));
        site.crash("h1");
        wait_for_promotion(&site);
    }
}
