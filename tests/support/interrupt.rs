//! Kills scripts while they work on servers.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

/// Wraps the client of a script. Reads do not count as changes, and neither do epochs, because they are set again.
const CLIENT: &str = r#"#!/bin/sh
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
    let (wrapper, left) = (dir.join("killing-client"), dir.join("changes-left"));
    std::fs::write(&left, changes.to_string()).expect("the number of changes");
    super::files::write(&wrapper, CLIENT.as_bytes(), 0o755);
    let mut command = Command::new("sh");
    command.args(["-c", "exec env GROUP=$$ sh \"$0\" \"$@\""]).arg(script).process_group(0);
    command.env("CACHE_CLI", wrapper).env("CLIENT", client).env("LEFT", left);
    command
}
