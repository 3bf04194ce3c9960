//! The roles of servers, and whether replicas can log in.

use super::ground::{Ground, SERVERS};
use crate::support::running::Running;
use crate::support::wait;

/// INFO replication; `None` without a response, for example while Sentinel disconnects clients.
fn replication(running: &Running) -> Option<String> {
    redis::from_redis_value(running.try_command(&["INFO", "replication"]).ok()?).ok()
}

/// One of its fields.
pub(crate) fn field(running: &Running, name: &str) -> Option<String> {
    let value = |line: &str| Some(line.strip_prefix(name)?.strip_prefix(':')?.trim().to_owned());
    replication(running)?.lines().find_map(value)
}

/// The number of replicas that a primary sends writes to.
pub(crate) fn fed(primary: &Running) -> usize {
    replication(primary).map_or(0, |text| text.matches("state=online").count())
}

/// Waits until a primary has this number of connected replicas.
#[track_caller]
pub(crate) fn wait_for(primary: &Running, replicas: usize) {
    wait::until("all replicas are connected", || fed(primary) == replicas);
}

/// Disconnects all replicas of a primary, and waits until they are connected again, so each has logged in with the
/// current password.
#[track_caller]
pub(crate) fn reconnect(ground: &Ground, primary: &'static str) {
    let replicas = ground.servers().count() - 1;
    let primary = ground.on(SERVERS, primary);
    wait_for(primary, replicas);
    // The primary forgets them immediately. Every version accepts `slave`.
    let cut: usize = redis::from_redis_value(primary.command(&["CLIENT", "KILL", "TYPE", "slave"])).unwrap();
    assert_eq!(cut, replicas, "{}", ground.server);
    wait_for(primary, replicas);
}
