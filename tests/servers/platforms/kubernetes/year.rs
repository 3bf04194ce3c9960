//! Runs the year of `platforms/year.rs` in pods.

use std::time::Instant;

use cachewright_test_servers::servers::Engine;
use cachewright_test_servers::tls::Certificates;

use super::cluster::{image, in_cluster, server};
use super::release::{Release, TIMEOUT};
use super::{at_once, write_tls_secret};
use crate::platforms::PASSWORD;
use crate::platforms::year::{Fleet, STARTS_LATER, STOPS_LATER, live_through, short_lived, spec};
use crate::support::cli::Run;

const NAMES: &str = "DNS:*.cache.year.svc,DNS:*.catalog.year.svc,DNS:*.sentinels-main.year.svc";
const NODES: [&str; 3] = ["node1", "node2", "node3"];

struct Pods(Release);

impl Pods {
    fn cli(&self, pod: &str, command: &str) -> String {
        let port = if pod.starts_with("cache") { 6379 } else { 7000 };
        let options = format!("--tls --cacert /etc/tls/ca.pem --user admin -p {port}");
        self.0.exec(pod, &format!("REDISCLI_AUTH={PASSWORD} redis-cli {options} {command}"))
    }

    /// The primary among the pods `WORKLOAD-0` and so on.
    fn primary(&self, workload: &str) -> String {
        let mut pods = (0..3).map(|index| format!("{workload}-{index}"));
        pods.find(|pod| self.cli(pod, "ROLE").starts_with("master")).unwrap()
    }

    /// Stops the pods as the shutdown of a node does: cleanly, but without regard to disruption budgets.
    fn shut_down(&self, node: &str) {
        self.0.kubectl(&format!("cordon {node}"));
        let pods = format!("pods --field-selector=spec.nodeName={node}");
        // kubectl's own wait can hang if a pod is replaced by one of the same name.
        self.0.kubectl(&format!("delete {pods} --wait=false"));
        self.0.wait_for_output(&format!("get {pods}"), "No resources found");
    }
}

impl Fleet for Pods {
    fn names(&self) -> [Vec<String>; 2] {
        [
            (0..3).map(|index| format!("sentinels-main-{index}.sentinels-main.year.svc")).collect(),
            (1..=3).map(|shard| format!("catalog-{shard}-0.catalog.year.svc")).collect(),
        ]
    }

    fn deliver(&self, files: &Certificates) {
        write_tls_secret(&self.0, files);
    }

    /// A volume stays on its node, so the evicted pods wait for the end of the drain.
    fn restart_all(&self) {
        for node in NODES {
            self.0.kubectl(&format!("drain {node} --delete-emptydir-data --timeout={}s", TIMEOUT.as_secs()));
            self.0.kubectl(&format!("uncordon {node}"));
        }
        self.0.settle();
    }

    fn reboot_in_staggered_order(&self) {
        let last = self
            .0
            .kubectl(&format!("get pod {} --output=jsonpath={{.spec.nodeName}}", self.primary("cache")));
        let first: Vec<&str> = NODES.into_iter().filter(|node| *node != last).collect();
        at_once(&first, |node| self.shut_down(node));
        std::thread::sleep(STOPS_LATER);
        self.shut_down(&last);
        self.0.kubectl(&format!("uncordon {}", first.join(" ")));
        std::thread::sleep(2 * STARTS_LATER);
        self.0.kubectl(&format!("uncordon {last}"));
    }

    /// The pods stay away, so their names are sent to the slow resolver outside the cluster.
    fn crash(&self, meanwhile: &mut dyn FnMut()) {
        let pods = [self.primary("cache"), self.primary("catalog-1")];
        self.0.kubectl(&format!("cordon {}", NODES.join(" ")));
        for pod in &pods {
            let info = self.cli(pod, "INFO server");
            let id = info.lines().find_map(|line| line.strip_prefix("process_id:")).unwrap();
            // Frozen first, so that it cannot hand over.
            self.0.exec(pod, &format!("kill -STOP {id}"));
            self.0.kubectl(&format!("delete pod {pod} --force --grace-period=0"));
        }
        meanwhile();
        self.0.kubectl(&format!("uncordon {}", NODES.join(" ")));
    }

    fn drift(&self, ca_cert: &str) -> Run {
        self.0.cachewright(&format!("drift --cacert {ca_cert}"))
    }
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults"]
fn pods_are_left_alone_as_root() {
    in_cluster(8, || {
        let release = Release::new("year");
        let issued = Instant::now();
        let files = Certificates::generate().issue(short_lived(NAMES));
        write_tls_secret(&release, &files);
        let container = format!(
            "container = {{ image = '{}', cpu = '10m', tls-secret = 'issued' }}",
            image(Engine::Redis)
        );
        let cache = format!("{container}\nreplicas = 2");
        let text = spec(server(Engine::Redis), [&container, &cache, &container]);
        let text = format!("name = 'test'\nplatform = 'kubernetes'\n{text}");
        // This spreads the pods. `drift` must not get it: after a failover, only an operator spreads the primaries again.
        release.apply(&text.replace("survives = 'nothing'", "survives = 'host'"));
        release.write_spec(&text);
        live_through(&Pods(release), &files, NAMES, issued);
    });
}
