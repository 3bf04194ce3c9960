//! Containers that run the files of the release get today's, and with them today's defaults.

use std::process::Command;

use cachewright_test_servers::servers::{Engine, Servers};
use cachewright_test_servers::tools::{run_successfully, tool_path};
use redis::{InfoDict, TypedCommands as _};

use super::compose::Project;
use super::{Topology, render, spec};
use crate::containers::Image;
use crate::support::writer::Writer;

/// Neither the set `cache` nor the standalone server `pages` says how it saves.
#[test]
#[ignore = "needs Docker: run scripts/test --faults"]
fn a_store_and_a_cache_keep_their_keys_as_root() {
    let server = Servers::get(Engine::Redis, "7.4");
    let project = Project::new(Image::build(server), |image| {
        let store = spec("compose", Topology::Sentinel, server, image).replace(", appendonly = true", "");
        format!(
            "{store}[redis.pages]\nversion = '7.4'\ncontainer.image = '{image}'\n\
             config = {{ maxmemory = '64mb', maxmemory-policy = 'allkeys-lru' }}\n\
             observer = {{ user = 'observer', password.env = 'OBSERVER_PASSWORD' }}\n\
             users.app = {{ password.env = 'APP_PASSWORD', rules = '~* +@all' }}"
        )
    });
    let dir = project.dir.path();
    std::fs::remove_dir_all(dir.join("out")).unwrap();
    let mut released = Command::new(tool_path("released/bin/cachewright"));
    run_successfully(released.args(["render", "cachewright.toml", "-o", "out"]).current_dir(dir));
    let mut nodes = Topology::Sentinel.nodes();
    nodes.push("pages-0".to_owned());
    project.network.assign_all(&nodes, 10);
    project.up(&[]);
    let access = &project.network.access;
    let connect = |node: &str| access.connect(&format!("{node}:6379"), true).unwrap();
    let writer = Writer::start(Topology::Sentinel.route(str::to_owned), access.clone());
    connect("pages-0").set("price", "10").unwrap();

    render(dir, "cachewright.toml");
    // The order of the loop that `plan` prints.
    nodes.sort_by(|a, b| b.cmp(a));
    for node in &nodes {
        project.up(&[node]);
        writer.wait_for_round();
    }
    writer.finish();
    project.assert_no_drift();
    for node in ["cache-0", "cache-1", "cache-2"] {
        let info: InfoDict = redis::cmd("INFO").query(&mut connect(node)).unwrap();
        assert_eq!(info.get("aof_enabled"), Some(1), "{node}");
    }

    // The cache loads the snapshot of the released container, but only once.
    assert_eq!(connect("pages-0").get("price").unwrap().as_deref(), Some("10"));
    connect("pages-0").set("price", "12").unwrap();
    project.run(&["kill", "pages-0"]);
    project.up(&["pages-0"]);
    assert_eq!(connect("pages-0").get("price").unwrap(), None);
}
