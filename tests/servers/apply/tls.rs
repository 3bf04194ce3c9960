//! The life of TLS in a running deployment: turning it on and off, renewals, a new authority and an expiry.
//!
//! A `Site` runs the deployment `cache` on the hosts `h1`, `h2` and so on. `site.apply("a,b")` applies `site.spec`,
//! accepts the risks `a` and `b`, and checks that no drift is left. `site.writer()` starts a client, and its
//! `finish()` fails if an acknowledged write was lost.

use std::fs;
use std::process::Command;
use std::time::Duration;

use cachewright_test_servers::servers::{Engine, Server, Servers, in_parallel};
use cachewright_test_servers::tls::{Certificates, Terms};
use cachewright_test_servers::wait::{try_until, until};
use time::OffsetDateTime;

use super::changes::newest;
use super::interruptions::kill_in_step;
use crate::support::cli::capture;
use crate::support::site::{SENTINELS, Site, Spec, TlsPorts, Topology};
use crate::support::writer::{Access, Load, Symptom, Writer};

const MOVE_RISKS: &str = "downtime,exposure,lockout";
/// Long enough for a run that restarts three sentinels on a busy machine.
const SHORT_LIFE: Duration = Duration::from_secs(45);

/// The terms of a valid certificate, for the name that `up` gives all servers.
fn terms() -> Terms {
    Terms { names: "DNS:localhost", ..Terms::default() }
}

/// A new certificate authority, with a valid certificate that it has issued.
fn authority(name: &str) -> Certificates {
    let certificates = Certificates::from_authority(name);
    certificates.renew_with(terms());
    certificates
}

/// Replaces the TLS files that all nodes of a local site share: the certificate and key with those of `own`, and the CA
/// file with the authorities in `trusted`.
fn install(site: &Site, own: &Certificates, trusted: &[&Certificates]) {
    let dir = site.path("site/tls");
    fs::create_dir_all(&dir).unwrap();
    fs::copy(own.cert(), dir.join("server.pem")).unwrap();
    fs::copy(own.key(), dir.join("server.key")).unwrap();
    let roots: String = trusted.iter().map(|files| fs::read_to_string(files.ca_cert()).unwrap()).collect();
    fs::write(dir.join("ca.pem"), roots).unwrap();
}

fn start_with_tls(spec: Spec, own: &Certificates) -> Site {
    let site = Site::new(Spec { tls: Some(TlsPorts::Same), ..spec }, None);
    install(&site, own, &[own]);
    site.succeed(&["up"]);
    site
}

/// Gives the writer the ports and certificates that the site has now.
fn reconnect(site: &Site, writer: &Writer) {
    writer.reconnect(site.route(), site.app());
    writer.wait_for_round();
}

/// Expects `apply` to fail before its first step. Returns its output as one line.
#[track_caller]
fn expect_refusal(site: &Site) -> String {
    let run = site.run(&["apply", "--yes", "--accept", MOVE_RISKS]);
    assert!(run.code != Some(0) && !run.out.contains(" ... "), "{}", run.combined_output());
    run.combined_output().split_whitespace().collect::<Vec<_>>().join(" ")
}

/// For each server and sentinel, whether it accepts a new connection with this client certificate.
fn acceptances(site: &Site, client: &Certificates) -> Vec<bool> {
    let mut access = site.app();
    access.tls.as_mut().unwrap().client_tls = Some(redis::ClientTlsConfig {
        client_cert: fs::read(client.cert()).unwrap(),
        client_key: fs::read(client.key()).unwrap(),
    });
    let addresses = site.addresses("cache").into_values().chain(site.addresses(SENTINELS).into_values());
    addresses.map(|address| answers_ping(&access, &address)).collect()
}

fn answers_ping(access: &Access, address: &str) -> bool {
    match access.connect(address, false).and_then(|mut node| redis::cmd("PING").exec(&mut node)) {
        Ok(()) => true,
        // An error reply such as `NOAUTH` also shows that the handshake has worked.
        Err(error) => error.code().is_some(),
    }
}

fn all_accept(site: &Site, client: &Certificates) -> bool {
    !acceptances(site, client).contains(&false)
}

fn none_accepts(site: &Site, client: &Certificates) -> bool {
    !acceptances(site, client).contains(&true)
}

/// Disconnects all replicas, and waits until they are back. An old connection would hide that new ones fail.
fn expect_new_links(site: &Site) {
    for primary in site.primaries() {
        site.query::<usize>(&primary, "CLIENT KILL TYPE replica");
    }
    for node in site.addresses("cache").into_keys() {
        until("the replica has a link", || {
            site.info(&node, "role") == "master" || site.info(&node, "master_link_status") == "up"
        });
    }
    site.wait_for_replicas();
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kills {
    None,
    /// Each run of `apply` is killed as soon as it has made progress, so every step is followed by an interruption.
    AfterEachStep,
}

/// Applies these TLS ports, or no TLS. Returns the output of the last run.
fn move_to(site: &mut Site, ports: Option<TlsPorts>, kills: Kills) -> String {
    site.spec.tls = ports;
    if kills == Kills::AfterEachStep {
        apply_one_step_per_run(site);
    }
    site.apply(MOVE_RISKS)
}

/// Runs `apply` again and again, and kills it as soon as it has made progress, until a run finishes.
fn apply_one_step_per_run(site: &Site) {
    let mut steps_per_run = 1;
    let mut plan = String::new();
    loop {
        let next_plan = site.run(&["plan"]).out;
        // A step that only waits comes again in each plan, so the next run needs one step more.
        steps_per_run = if next_plan == plan { steps_per_run + 1 } else { 1 };
        plan = next_plan;

        let mut started = 0;
        let was_killed = kill_in_step(site, MOVE_RISKS, || {
            started += 1;
            (started > steps_per_run).then_some(Duration::ZERO)
        });
        if !was_killed {
            break;
        }
    }
}

/// Follows the order of docs/tls.md, in which clients that move in time are never cut off.
fn turn_tls_on(site: &mut Site, writer: &Writer, kills: Kills) {
    let printed = move_to(site, Some(TlsPorts::BothForClients), kills);
    assert!(!printed.contains("lockout") && !printed.contains("cache: restart"), "{printed}");
    writer.wait_for_round();
    // Sentinels name only one port, so their clients must change with them. So must those of a cluster on Redis 6.0.
    move_to(site, Some(TlsPorts::Both), kills);
    reconnect(site, writer);
    move_to(site, Some(TlsPorts::OnlySecond), kills);
    writer.wait_for_round();
    expect_new_links(site);
}

/// Replaces the certificate authority in the three steps that docs/tls.md describes. Each `install` names the
/// authority that has issued the certificate of the servers, and then those that they trust.
fn change_authority(site: &Site, writer: &Writer, old: &Certificates, new: &Certificates) {
    // `apply` refuses to skip a step.
    install(site, new, &[new]);
    assert!(expect_refusal(site).contains("explain tls#change-the-authority"));
    install(site, new, &[old, new]);
    assert!(expect_refusal(site).contains("has not loaded the authority"));

    // Step 1: trust both authorities.
    install(site, old, &[old, new]);
    assert!(none_accepts(site, new));
    site.apply("");
    assert!(all_accept(site, new));

    // Step 2: use the new certificate. It is too early to remove the old authority.
    install(site, new, &[new]);
    assert!(expect_refusal(site).contains("still uses"));
    install(site, new, &[old, new]);
    site.apply("");
    reconnect(site, writer);

    // Step 3: remove the old authority.
    install(site, new, &[new]);
    site.apply("");
    assert!(none_accepts(site, old), "a removed authority is still trusted");
    expect_new_links(site);
}

/// Lets the certificate of the running servers expire. `apply` must still be able to load a new one.
fn outlive_certificate(site: &Site, writer: &Writer, own: &Certificates) {
    let end = OffsetDateTime::now_utc() + SHORT_LIFE;
    own.renew_with(Terms { valid_until: Some(end), ..terms() });
    install(site, own, &[own]);
    // It is loaded, but remains drift, because it is near its end.
    let loaded = site.run(&["apply", "--yes"]);
    assert!(
        loaded.code == Some(1) && loaded.combined_output().contains("the certificate expires"),
        "{loaded:?}"
    );
    let has_expired = || (OffsetDateTime::now_utc() > end + Duration::from_secs(1)).then_some(());
    try_until(2 * SHORT_LIFE, has_expired).unwrap();
    let drift = site.run(&["drift"]).combined_output();
    assert!(drift.contains("its certificate expired on"), "{drift}");
    assert!(expect_refusal(site).contains("expired on"));

    own.renew_with(terms());
    install(site, own, &[own]);
    site.apply("");
    reconnect(site, writer);
    expect_new_links(site);
}

/// Turns TLS on, renews the certificate, changes the authority and lets a certificate expire, all under one writer.
fn whole_life(server: &'static Server, topology: Topology, kills: Kills) {
    let mut site = Site::local(Spec::new(server, topology));
    let old = authority("old");
    install(&site, &old, &[&old]);
    let writer = site.writer();
    turn_tls_on(&mut site, &writer, kills);

    old.renew_with(terms());
    install(&site, &old, &[&old]);
    let renewal = site.apply("");
    assert!(renewal.contains("load the new certificate") && !renewal.contains("cache: restart"), "{renewal}");
    let new = authority("new");
    change_authority(&site, &writer, &old, &new);
    outlive_certificate(&site, &writer, &new);

    let outcome = writer.finish();
    assert!(!outcome.symptoms.contains_key(&Symptom::Denied), "{outcome:?}");
    assert_eq!(site.key_count(), Load::default().keys.len());
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_sentinel_set_goes_through_the_life_of_tls() {
    whole_life(newest(Engine::Redis), Topology::Sentinel, Kills::None);
}

/// A sentinel learns the new port of another from its next hello message. Until then, they cannot agree on a failover.
#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_move_ends_when_the_sentinels_know_their_new_ports() {
    let spec = Spec::new(newest(Engine::Redis), Topology::Sentinel);
    let mut site = Site::local(Spec { tls: Some(TlsPorts::BothForClients), ..spec });
    for (earlier_moves, ports) in [TlsPorts::Both, TlsPorts::BothForClients].into_iter().enumerate() {
        site.spec.tls = Some(ports);
        // Not `site.apply`, whose checks would give the sentinels more time.
        site.succeed(&["apply", "--yes", "--accept", MOVE_RISKS]);
        for host in ["h1", "h2", "h3"] {
            let log = site.log(SENTINELS, host);
            // Each move changes the ports of its two peers.
            assert_eq!(log.matches("+sentinel-address-switch").count(), 2 * (earlier_moves + 1), "{log}");
        }
    }
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_cluster_goes_through_the_life_of_tls() {
    whole_life(newest(Engine::Valkey), Topology::Cluster, Kills::None);
}

#[test]
#[ignore = "needs servers and minutes: run scripts/test --faults --long"]
fn heavy_long_run_of_kills_while_sentinel_sets_move_to_tls() {
    in_parallel([newest(Engine::Redis), newest(Engine::Valkey)], |server| {
        whole_life(server, Topology::Sentinel, Kills::AfterEachStep);
    });
}

#[test]
#[ignore = "needs servers and minutes: run scripts/test --faults --long"]
fn heavy_long_run_of_kills_while_clusters_move_to_tls() {
    in_parallel([newest(Engine::Redis), newest(Engine::Valkey)], |server| {
        whole_life(server, Topology::Cluster, Kills::AfterEachStep);
    });
}

/// Jumps between TLS modes in ways that lock the clients out. The clients reconnect after each jump.
fn there_and_back(server: &'static Server, topology: Topology) {
    let mut site = Site::local(Spec::new(server, topology));
    let writer = site.writer();
    for ports in [
        Some(TlsPorts::Same),
        None,
        Some(TlsPorts::OnlySecond),
        Some(TlsPorts::Same),
        Some(TlsPorts::Both),
        None,
    ] {
        let printed = move_to(&mut site, ports, Kills::None);
        assert!(printed.contains("lockout"), "{printed}");
        reconnect(&site, &writer);
        expect_new_links(&site);
    }
    writer.finish();
}

#[test]
#[ignore = "needs servers and minutes: run scripts/test --faults --long"]
fn heavy_long_run_of_moves_between_all_ports() {
    let versions =
        [(Engine::Redis, "6.2"), (Engine::Redis, "7.0"), (Engine::Redis, "7.4"), (Engine::Valkey, "9.1")];
    for topology in [Topology::Standalone, Topology::Replicated, Topology::Sentinel, Topology::Cluster] {
        in_parallel(Servers::get_each(&versions), |server| there_and_back(server, topology));
    }
}

/// A replica that gets `REPLICAOF` right after a pause may never apply a write again, although its link is up.
#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_replicas_apply_writes_after_a_move_to_tls() {
    let mut site = Site::local(Spec::new(newest(Engine::Redis), Topology::Replicated));
    let writer = site.writer();
    move_to(&mut site, Some(TlsPorts::Same), Kills::None);
    reconnect(&site, &writer);
    writer.finish();
    // It only gets stuck if a write arrives during the pause.
    assert!(!site.query::<String>("h2", "INFO commandstats").contains("client|pause"));
    let offset = |node| site.info(node, "master_repl_offset");
    until("the replica has all writes", || offset("h2") == offset("h1"));
}

/// The servers of a handover with TLS can block each other for five seconds. A test cannot force that.
#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_the_sentinels_wait_longer_only_during_a_switchover() {
    let spec = Spec::new(newest(Engine::Redis), Topology::Sentinel);
    let site = Site::local(Spec { tls: Some(TlsPorts::Same), down_after: 5000, ..spec });
    site.succeed(&["failover", "cache", "--yes"]);
    for host in ["h1", "h2", "h3"] {
        let log = site.log(SENTINELS, host);
        let (before, _) = log.split_once("+switch-master").expect(&log);
        assert!(before.contains("down-after-milliseconds 8000"), "{log}");
    }
    site.succeed(&["drift"]);
}

/// It has no link that would refuse the certificate, and a restart cannot be undone like a reload.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_standalone_server_gets_no_certificate_that_locks_us_out() {
    let own = authority("own");
    let mut site = start_with_tls(Spec::new(newest(Engine::Redis), Topology::Standalone), &own);
    // The plain port keeps the server readable.
    move_to(&mut site, Some(TlsPorts::Both), Kills::None);
    own.renew_with(Terms { usage: "serverAuth", ..terms() });
    install(&site, &own, &[&own]);
    let printed = expect_refusal(&site);
    assert!(printed.contains("lacks `clientAuth`"), "{printed}");
}

/// The replicas still name the plain port of their primary, which is no longer in the spec.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_set_is_healthy_before_it_moves_to_another_port_for_tls() {
    let mut site = Site::local(Spec::new(newest(Engine::Redis), Topology::Replicated));
    site.spec.tls = Some(TlsPorts::OnlySecond);
    let plan = site.run(&["plan"]).combined_output();
    assert!(plan.contains("to TLS") && !plan.contains("not healthy"), "{plan}");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_certificate_that_a_link_would_refuse_is_not_loaded() {
    let own = authority("own");
    let site = start_with_tls(Spec::new(newest(Engine::Redis), Topology::Replicated), &own);
    let yesterday = OffsetDateTime::now_utc() - Duration::from_hours(24);
    for (wrong, reason) in [
        (Terms { usage: "serverAuth", ..terms() }, "lacks `clientAuth`"),
        (Terms { usage: "clientAuth", ..terms() }, "lacks `serverAuth`"),
        (
            Terms { usage: "serverAuth,clientAuth\nkeyUsage=keyEncipherment", ..terms() },
            "lacks `digitalSignature`",
        ),
        (Terms { names: "DNS:elsewhere", ..terms() }, "is not valid for localhost"),
        (Terms { valid_until: Some(yesterday), ..terms() }, "expired on"),
    ] {
        own.renew_with(wrong);
        install(&site, &own, &[&own]);
        let printed = expect_refusal(&site);
        assert!(printed.contains(reason), "{printed}");
    }
    install(&site, &authority("other"), &[&own]);
    assert!(expect_refusal(&site).contains("is from `CN=other`"));

    own.renew_with(terms());
    install(&site, &own, &[&own]);
    fs::copy(authority("other").key(), site.path("site/tls/server.key")).unwrap();
    assert!(expect_refusal(&site).contains("is not the private key of the server's certificate"));

    install(&site, &own, &[&own]);
    assert!(site.apply("").contains("load the new certificate"));
    expect_new_links(&site);
}

fn assert_refusal_is_drift_until_the_next_renewal(spec: Spec, group: &str) {
    let own = authority("own");
    let site = start_with_tls(spec, &own);
    let reload = || capture(Command::new(site.unit_setting(group, "h1", "ExecStartPre=")).arg("--reload"));
    fs::copy(authority("other").key(), site.path("site/tls/server.key")).unwrap();
    assert!(reload().combined_output().contains("the old certificate stays in use"));

    // `drift` logs in with the same files.
    install(&site, &own, &[&own]);
    let drift = site.run(&["drift"]);
    assert!(
        drift.code == Some(1) && drift.out.contains("the renewed TLS files"),
        "{}",
        drift.combined_output()
    );
    assert_eq!(reload().code, Some(0));
    site.succeed(&["drift"]);
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_refused_renewal_is_drift_on_a_sentinel() {
    let spec = Spec::new(newest(Engine::Redis), Topology::Sentinel);
    let sentinel_keys = "observer = { user = 'drift', password.env = 'CLIENT' }";
    assert_refusal_is_drift_until_the_next_renewal(Spec { sentinel_keys, ..spec }, SENTINELS);
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_refused_renewal_is_drift_on_redis_6_0() {
    let spec = Spec::new(Servers::get(Engine::Redis, "6.0"), Topology::Standalone);
    assert_refusal_is_drift_until_the_next_renewal(spec, "cache");
}
