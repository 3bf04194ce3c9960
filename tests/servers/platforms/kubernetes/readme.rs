//! The README's spec for pods, with a stock client that only knows the Service of the primary.

use cachewright_test_servers::servers::Engine;
use serde_json::json;

use super::cluster::{image, in_cluster, server};
use super::release::Release;
use crate::platforms::stock_writer::StockWriter;
use crate::platforms::{PASSWORD, readme_spec};

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults"]
fn the_service_takes_writes_after_a_new_pod_and_a_failover_as_root() {
    in_cluster(3, || {
        // The test cluster has its own image, Secret and volumes.
        let readme = readme_spec("# pods.toml").replace("\"shop\"", "'test'").replace("CARTS_", "APP_");
        let readme = readme.replace("9.0", &server(Engine::Valkey).minor());
        let spec: Vec<&str> = readme.lines().filter(|line| !line.starts_with("container =")).collect();
        let spec = format!("{}\ncontainer.image = '{}'", spec.join("\n"), image(Engine::Valkey));
        let release = Release::install("readme", &spec);
        let server = json!({ "host": "carts-0.readme.svc", "password": PASSWORD, "socket_timeout": 5 });
        let mut writer = StockWriter::start(&json!({ "server": server }));

        // The replicas do not wait for the old address of the pod.
        release.kubectl("delete pod carts-0");
        release.wait_for_output("logs carts-0", "Ready to accept");
        release.settle();
        release.wait_for_no_drift();
        writer.assert_nothing_lost();
        for pod in ["carts-1", "carts-2"] {
            let log = release.kubectl(&format!("logs {pod}"));
            let has_given_up_itself = log.contains("Timeout connecting") && !log.contains("has moved to");
            assert!(!has_given_up_itself, "{log}");
        }

        release.try_exec("carts-0", "kill -9 $(REDISCLI_AUTH=$APP_PASSWORD valkey-cli INFO | sed -n 's/^process_id:\\([0-9]*\\).*/\\1/p')");
        release.wait_for_output("logs carts-0", "cachewright failover");
        release.succeed("failover carts --yes --accept data-loss,split-brain");
        release.wait_for_output("logs carts-0", "this server is the primary again");
        assert!(release.kubectl("logs carts-0").contains("set aside"));
        let lost = writer.lost_writes();
        assert!(lost.len() <= 2, "{lost:?}");
    });
}
