//! Follows the instructions in docs/rollout.md, docs/cluster.md and docs/secrets.md on real servers.

mod clusters;
mod ground;
mod links;
mod restart;
mod rotation;
mod sentinels;
mod writer;

use crate::support::servers::{Engine, Server, Servers};

/// The oldest and the newest of Redis and of Valkey.
fn oldest_and_newest() -> Vec<&'static Server> {
    let mut chosen: Vec<&Server> = Vec::new();
    for engine in [Engine::Redis, Engine::Valkey] {
        chosen.extend(Servers::of(engine).next());
        chosen.extend(Servers::of(engine).last().filter(|last| !chosen.contains(last)));
    }
    chosen
}

/// Runs a test on all servers in parallel, because most of the time is spent waiting.
fn on_each(servers: &[&'static Server], test: impl Fn(&'static Server) + Sync) {
    std::thread::scope(|scope| {
        for server in servers {
            scope.spawn(|| test(server));
        }
    });
}
