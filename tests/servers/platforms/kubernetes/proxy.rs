//! Runs the proxy in pods, under a redis-py that only has the name of its Service.

use std::time::Duration;

use cachewright_test_servers::servers::Engine;
use cachewright_test_servers::tls::{Certificates, Terms};
use cachewright_test_servers::wait::try_until;
use redis::{ClientTlsConfig, Connection, InfoDict, TlsCertificates};
use serde_json::json;

use super::cluster::{HAPROXY_IMAGE, in_cluster};
use super::release::{Release, TIMEOUT, access, spread_spec};
use super::{at_once, write_tls_secret};
use crate::apply::dead_primary::pause_writes;
use crate::platforms::proxy::cut_off;
use crate::platforms::stock_writer::StockWriter;
use crate::platforms::{PASSWORD, Topology, use_image};
use crate::support::writer::Access;

const PODS: [&str; 3] = ["cache-0", "cache-1", "cache-2"];

/// The pod that both others are in sync with, and a connection to it.
fn settled_primary(release: &Release, access: &Access) -> (&'static str, Connection) {
    let with_replicas = |pod| {
        let ip = release.kubectl(&format!("get pod {pod} --output=jsonpath={{.status.podIP}}"));
        let mut connection =
            access.connect_within(Duration::from_secs(20), &format!("{ip}:6379"), true).ok()?;
        let info: String = redis::cmd("INFO").query(&mut connection).ok()?;
        (info.matches("state=online").count() == 2).then_some((pod, connection))
    };
    release.settle();
    try_until(TIMEOUT, || PODS.into_iter().find_map(with_replicas)).expect("a primary with both replicas")
}

/// Returns the primary's pod, its process ID, and a connection to it. Its replicas have all its writes, so any client would keep them.
fn stop_primary(release: &Release, access: &Access, signal: &str) -> (&'static str, u32, Connection) {
    let (pod, mut connection) = settled_primary(release, access);
    let pid = redis::cmd("INFO").query::<InfoDict>(&mut connection).unwrap().get("process_id").unwrap();
    pause_writes(&mut connection);
    // After `KILL`, this shell may end together with its container, and then `kubectl` fails.
    release.try_exec(pod, &format!("kill -{signal} {pid}"));
    (pod, pid, connection)
}

fn survives_each_fault(uses_tls: bool) {
    let release = Release::new(if uses_tls { "encrypted" } else { "plain" });
    let host = format!("cache-primary.{}.svc", release.namespace);
    let mut spec = spread_spec(Topology::Sentinel, Engine::Redis)
        .replace("= 10000 }", "= 8000, failover-timeout = 10000, proxy.password.env = 'BACKUP_PASSWORD' }");
    let mut server = json!({ "host": host, "username": "app", "password": PASSWORD, "socket_timeout": null });
    let mut access = access();
    let files = Certificates::generate()
        .issue(Terms { names: "DNS:cache-primary.encrypted.svc", ..Terms::lasting() });
    if uses_tls {
        write_tls_secret(&release, &files);
        spec = spec.replace(
            "container.image",
            "tls = { cert-file = '/tls/cert', key-file = '/tls/key', ca-cert-file = '/tls/ca' }\n\
             container.tls-secret = 'issued'\ncontainer.image",
        );
        server["ssl"] = true.into();
        for (key, path) in
            [("ca_certs", files.ca_cert()), ("certfile", files.cert()), ("keyfile", files.key())]
        {
            server[format!("ssl_{key}")] = path.into();
        }
        let [ca, client_cert, client_key] =
            [files.ca_cert(), files.cert(), files.key()].map(|path| std::fs::read(path).unwrap());
        access.tls = Some(TlsCertificates {
            client_tls: Some(ClientTlsConfig { client_cert, client_key }),
            root_cert: Some(ca),
        });
    }
    release.write_spec(&spec);
    use_image(&release.dir.path().join("out/cache/kubernetes.yaml"), "haproxy", HAPROXY_IMAGE);
    release.kubectl("apply --kustomize=out");
    release.kubectl("rollout status deployment --timeout=300s");
    release.settle();
    let mut writer = StockWriter::start(&json!({ "server": server }));

    // The primary switches over before it stops. Every server and proxy gets a new address.
    release.kubectl("rollout restart statefulset/cache deployment/cache-primary");
    release.kubectl("rollout status deployment --timeout=300s");
    release.settle();
    writer.assert_nothing_lost();
    let nodes = release
        .kubectl("get pods --selector=app.kubernetes.io/component=proxy --output=jsonpath={..nodeName}");
    assert!(nodes.split_once(' ').is_some_and(|(one, other)| one != other), "{nodes}");

    stop_primary(&release, &access, "KILL");
    writer.assert_nothing_lost();

    let (pod, pid, mut frozen) = stop_primary(&release, &access, "STOP");
    writer.assert_nothing_lost();
    release.exec(pod, &format!("kill -CONT {pid}"));
    // Until the sentinels correct it, it is a second primary that takes writes.
    redis::cmd("CLIENT").arg("UNPAUSE").exec(&mut frozen).unwrap();
    writer.assert_nothing_lost();

    let (_, mut primary) = settled_primary(&release, &access);
    writer.assert_nothing_lost();
    let mut open = access.connect_within(TIMEOUT, &format!("{host}:6379"), true).unwrap();
    cut_off(&mut primary, &mut open, &mut writer);
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults"]
fn the_proxy_loses_no_write_as_root() {
    in_cluster(5, || {
        at_once([false, true], survives_each_fault);
    });
}
