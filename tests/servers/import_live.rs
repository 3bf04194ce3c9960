//! Running servers become a spec that passes `check` and shows no drift.

use std::path::Path;
use std::process::Output;

use crate::support::cli::program;
use crate::support::fleet::{cluster_nodes, join, replicated, sentinels};
use crate::support::running::Running;
use crate::support::servers::{Engine, Servers};
use crate::support::tls::Certificates;

fn cachewright(folder: &Path, args: &[&str]) -> Output {
    let mut command = program();
    command.args(args).current_dir(folder);
    command.output().unwrap()
}

/// Imports what this server reports. The spec must pass `check` and have no drift.
#[track_caller]
fn import(scheme: &str, first: &Running) -> String {
    let folder = tempfile::tempdir().unwrap();
    let address = format!("{scheme}://127.0.0.1:{}", first.port());
    let run = |args: &[&str]| {
        let output = cachewright(folder.path(), args);
        let text = [output.stdout, output.stderr].concat();
        (output.status.success(), String::from_utf8(text).unwrap())
    };
    let (done, said) = run(&["import", "--live", &address, "--follow", "-o", "shop.toml"]);
    let spec = std::fs::read_to_string(folder.path().join("shop.toml")).unwrap_or_default();
    assert!(done, "{said}\n{spec}");
    for command in ["check", "drift"] {
        let (clean, said) = run(&[command, "shop.toml"]);
        assert!(clean, "{command}: {said}\n{spec}");
    }
    spec
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_replicated_set_with_sentinels_is_imported() {
    let server = Servers::get(Engine::Redis, "7.0");
    let set = replicated(server, 2, &[]);
    for one in set.replicas.iter().chain([&set.primary]) {
        one.command(&[
            "CONFIG",
            "SET",
            "maxmemory",
            "64mb",
            "save",
            "900 1",
            "maxmemory-policy",
            "allkeys-lru",
        ]);
    }
    let sentinels = sentinels(server, &set, "shop", 3, 2);
    let spec = import("sentinel", &sentinels[0]);
    assert!(spec.contains("maxmemory = \"64mb\""), "{spec}");
    let from_the_primary = import("redis", &set.primary);
    assert!(from_the_primary.contains("quorum = 2"), "{from_the_primary}");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_cluster_is_imported() {
    let server = Servers::get(Engine::Valkey, "9");
    let nodes = cluster_nodes(server, 3, &[]);
    join(&nodes);
    for node in &nodes {
        node.command(&["CONFIG", "SET", "cluster-require-full-coverage", "no"]);
    }
    let spec = import("valkey", &nodes[1]);
    assert!(spec.contains("cluster-require-full-coverage = false"), "{spec}");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_memcached_is_imported() {
    let server = Servers::get(Engine::Memcached, "1.6");
    let spec = import("memcached", &server.launch().arg("--conn-limit=200").start());
    assert!(spec.contains("conn-limit = 200"), "{spec}");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_server_with_tls_is_imported() {
    let server = Servers::with_tls().last().unwrap();
    let certificates = Certificates::make();
    let launch = server.launch();
    let port = launch.number();
    let lines = ["port 0".to_owned(), format!("tls-port {port}"), "tls-auth-clients no".to_owned()];
    let files =
        [("cert", certificates.cert()), ("key", certificates.key()), ("ca-cert", certificates.authority())];
    let files = files.map(|(name, file)| format!("tls-{name}-file {file}"));
    let _running = launch.lines(lines).lines(files).tls(certificates.anonymous()).start();
    let folder = tempfile::tempdir().unwrap();
    let address = format!("127.0.0.1:{port}");
    let plain = cachewright(folder.path(), &["import", "--live", &address]);
    assert!(!plain.status.success());
    let authority = certificates.authority();
    let import = ["import", "--live", &address, "--tls", "--cacert", &authority, "-o", "shop.toml"];
    let imported = cachewright(folder.path(), &import);
    assert!(imported.status.success(), "{}", String::from_utf8_lossy(&imported.stderr));
    let spec = std::fs::read_to_string(folder.path().join("shop.toml")).unwrap();
    assert!(spec.contains("cert.pem"), "{spec}");
    let drift = cachewright(folder.path(), &["drift", "shop.toml", "--cacert", &authority]);
    assert!(drift.status.success(), "{}\n{spec}", String::from_utf8_lossy(&drift.stdout));
}
