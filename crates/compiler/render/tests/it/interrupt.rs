//! Kills scripts while they work on servers.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

/// Wraps redis-cli and counts the commands that change a server. Epochs do not count, because a rerun sets them again.
const CLIENT_WRAPPER: &str = r#"#!/bin/sh
case "$*" in
    *PING | *NODES | *INFO* | *EPOCH* | *GETSLOTMIGRATIONS | *STATUS*) exec "$CLIENT" "$@" ;;
esac
"$CLIENT" "$@"
code=$?
left=$(($(cat "$LEFT") - 1))
echo "$left" >"$LEFT"
[ "$left" -gt 0 ] || kill -9 "-$GROUP"
exit "$code"
"#;

/// Runs a script, and kills it with all its children after this number of changes by its client.
pub(crate) fn killed_after(changes: usize, script: &Path, client: &Path) -> Command {
    let dir = script.parent().expect("a directory");
    let wrapper = dir.join("killing-client");
    let counter_file = dir.join("changes-left");
    std::fs::write(&counter_file, changes.to_string()).expect("the number of changes");
    cachewright_test_servers::files::write(&wrapper, CLIENT_WRAPPER.as_bytes(), 0o755);
    let mut command = Command::new("sh");
    command.args(["-c", "exec env GROUP=$$ sh \"$0\" \"$@\""]).arg(script).process_group(0);
    command.env("CACHE_CLI", wrapper).env("CLIENT", client).env("LEFT", counter_file);
    command
}
