//! Starts the cluster of cluster.sh, and runs a test in its network.

use std::process::Command;

use cachewright_test_servers::files::repo_path;
use cachewright_test_servers::logs;
use cachewright_test_servers::servers::{Engine, Server, Servers};
use cachewright_test_servers::tools::{run_successfully, tool_path};
use tempfile::TempDir;

use crate::containers::Image;
use crate::platforms::docker;

/// Set for the commands of cluster.sh, and so also for a test that runs inside.
const STATE_VARIABLE: &str = "KUBE_STATE";
const PAUSE_IMAGE: &str = "pause:test";
pub(super) const EXPORTER_IMAGE: &str = "exporter:test";
pub(super) const HAPROXY_IMAGE: &str = "haproxy:test";
pub(super) const RESTIC_IMAGE: &str = "restic:test";
/// The address at which pods reach the process that [`in_cluster`] runs.
pub(super) const OWN_ADDRESS: &str = "198.18.0.1";

pub(super) fn server(engine: Engine) -> &'static Server {
    Servers::get(engine, if engine == Engine::Valkey { "9.1.0" } else { "7.4" })
}

pub(super) fn image(engine: Engine) -> String {
    format!("{}:test", engine.name())
}

pub(super) fn bootstrap_script() -> Command {
    Command::new(repo_path("tests/servers/platforms/kubernetes/cluster.sh"))
}

/// The directory with the images and the state of a cluster. Dropping it shuts the cluster down.
struct Cluster {
    dir: TempDir,
}

impl Cluster {
    fn command(&self, name: &str) -> Command {
        let mut command = bootstrap_script();
        command.arg(name).env(STATE_VARIABLE, self.dir.path().join("state"));
        command.env("KUBE_TOOLS", repo_path(".tools")).env("KUBE_IMAGES", self.dir.path().join("images.tar"));
        command
    }

    /// Builds the images and saves them to the archive that the nodes load. The pause and exporter images are the Redis
    /// image with another entry point.
    fn save_images(&self) {
        let redis = Image::with_memcached(server(Engine::Redis));
        let valkey = Image::build(server(Engine::Valkey));
        let tags = [
            &image(Engine::Redis),
            &image(Engine::Valkey),
            PAUSE_IMAGE,
            EXPORTER_IMAGE,
            RESTIC_IMAGE,
            HAPROXY_IMAGE,
        ];
        docker(&["tag", &Image::with_haproxy(server(Engine::Redis)).tag, HAPROXY_IMAGE]);
        docker(&["tag", &redis.with_restic().tag, RESTIC_IMAGE]);
        docker(&["tag", &redis.tag, &image(Engine::Redis)]);
        docker(&["tag", &valkey.tag, &image(Engine::Valkey)]);

        let container = docker(&["create", &redis.tag]).trim().to_owned();
        docker(&[
            "commit",
            r#"--change=ENTRYPOINT ["sh", "-c", "exec sleep infinity"]"#,
            &container,
            PAUSE_IMAGE,
        ]);
        let exporter = tool_path("exporter/root/usr/bin/prometheus-redis-exporter").canonicalize().unwrap();
        docker(&["cp", exporter.to_str().unwrap(), &format!("{container}:/bin/exporter")]);
        docker(&["commit", r#"--change=ENTRYPOINT ["exporter"]"#, &container, EXPORTER_IMAGE]);
        docker(&["rm", "--volumes", &container]);

        docker(
            &[&["save", "--output", self.dir.path().join("images.tar").to_str().unwrap()], &tags[..]]
                .concat(),
        );
        docker(&[&["rmi"], &tags[..]].concat());
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            logs::keep_files("cluster", &self.dir.path().join("state"));
        }
        let _ = self.command("down").status();
    }
}

/// Runs `test` inside a new cluster.
///
/// The first call starts the cluster and runs the current test again, in a child process that has the cluster's network,
/// its DNS and `kubectl`. In that child, this function just calls `test`. Each pod uses up one of `volumes_per_node`.
pub(super) fn in_cluster(volumes_per_node: usize, test: impl FnOnce()) {
    if std::env::var_os(STATE_VARIABLE).is_some() {
        return test();
    }
    let cluster = Cluster { dir: TempDir::with_prefix("cachewright-kube-").unwrap() };
    cluster.save_images();
    run_successfully(cluster.command("up").env("VOLUMES", volumes_per_node.to_string()));
    let mut inside = cluster.command("inside");
    inside.arg(std::env::current_exe().unwrap()).args(["--exact", "--ignored", "--nocapture"]);
    // The test harness names each thread after its test.
    let status = inside.arg(std::thread::current().name().unwrap()).status().unwrap();
    assert!(status.success(), "the test has failed in the cluster");
}
