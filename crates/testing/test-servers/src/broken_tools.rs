//! Breaks each program that a script calls, to check that its guards fail closed.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::symlink;
use std::process::Command;

use tempfile::TempDir;

use crate::files::write;
use crate::sampling::is_exhaustive;

/// Stands in for every program. It counts the calls, and exits with `STATUS` at the calls of `BROKEN` that match `CALL`.
const SHIM: &str = r#"#!/bin/sh
name=${0##*/} dir=${0%/*}/.. count=0
echo >>"$dir/calls/$name"
read -r BROKEN CALL STATUS <"$dir/fault"
if [ "$name" = "$BROKEN" ]; then
    while read -r _; do count=$((count + 1)); done <"$dir/calls/$name"
    case $count in $CALL) exit "$STATUS" ;; esac
fi
exec "$dir/real/$name" "$@"
"#;

/// These read /proc, where some entries always fail. So a script can only notice if they never work.
const MAY_FAIL_ONCE: [&str; 2] = ["cat", "ls"];

/// Checks that a command that refuses to work still refuses if any program in its `PATH` is broken. A broken program
/// prints nothing. It exits with 0 or 1 at every call, or with an error at a single call. Only long runs try every
/// single call: other runs take `single_calls` of each program, evenly spread.
#[track_caller]
pub fn assert_fails_closed(command: &mut Command, single_calls: usize) {
    let shims = Shims::new();
    command.env("PATH", shims.dir.path().join("bin"));
    assert!(!shims.succeeds(command, ""), "{command:?} does not refuse");
    let calls = shims.calls();
    assert!(!calls.is_empty(), "{command:?} calls no program");
    for (name, count) in calls {
        let mut faults = vec![format!("{name} * 0"), format!("{name} * 1")];
        if !MAY_FAIL_ONCE.contains(&name.as_str()) {
            let step = if is_exhaustive() { 1 } else { count.div_ceil(single_calls) };
            faults.extend((1..=count).rev().step_by(step).map(|call| format!("{name} {call} 2")));
        }
        for fault in faults {
            assert!(!shims.succeeds(command, &fault), "{command:?} goes on with the fault `{fault}`");
        }
    }
}

/// A directory with a shim in `bin/` for each program of the system.
struct Shims {
    dir: TempDir,
}

impl Shims {
    fn new() -> Self {
        let dir = TempDir::new().unwrap();
        let [shim, bin, real] = ["shim", "bin", "real"].map(|name| dir.path().join(name));
        write(&shim, SHIM.as_bytes(), 0o755);
        fs::create_dir(&bin).unwrap();
        fs::create_dir(&real).unwrap();
        for program in ["/usr/bin", "/bin"].into_iter().flat_map(|dir| fs::read_dir(dir).unwrap().flatten()) {
            let name = program.file_name();
            // Both directories may have it.
            if symlink(program.path(), real.join(&name)).is_ok() {
                // A broken shell would not run the script at all.
                let target = if name == "sh" || name == "bash" { &program.path() } else { &shim };
                symlink(target, bin.join(&name)).unwrap();
            }
        }
        Shims { dir }
    }

    /// `fault` is `BROKEN CALL STATUS`, as in [`SHIM`].
    fn succeeds(&self, command: &mut Command, fault: &str) -> bool {
        let calls = self.dir.path().join("calls");
        let _ = fs::remove_dir_all(&calls);
        fs::create_dir_all(&calls).unwrap();
        fs::write(self.dir.path().join("fault"), fault).unwrap();
        command.output().unwrap().status.success()
    }

    /// How often the last run has called each program.
    fn calls(&self) -> BTreeMap<String, usize> {
        let files = fs::read_dir(self.dir.path().join("calls")).unwrap().flatten();
        files
            .map(|file| (file.file_name().into_string().unwrap(), fs::read(file.path()).unwrap().len()))
            .collect()
    }
}
